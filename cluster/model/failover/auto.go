package failover

import (
	"cmp"
	"time"

	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// The code in auto*.go reads the links of automatic failover, and has its constants, so that marsd, the commands and
// status agree on the quorum, the standbys and the timeouts. docs/internals/design/auto-failover.md describes the
// protocol.

// Limits and defaults of the settings.
const (
	DefaultAfter = 5 * time.Second
	MinAfter     = 3 * time.Second
	MinMaxLoss   = 2 * time.Second
	MinDropAfter = time.Second
)

const (
	// RestartGrace is how long the standbys wait for a marsd that has stopped cleanly.
	RestartGrace = time.Minute
	// RebootGrace replaces RestartGrace for a standby that lacks flushed writes of that marsd.
	RebootGrace = 15 * time.Minute
	// LogChangeGrace is how long a standby may stall between two logs, where it waits for several syncs of its disk.
	LogChangeGrace = 20 * time.Second
	// VoterSilence is the least silence after which a holder takes a voter for missing.
	VoterSilence = 3 * time.Second
	// ClaimLife is how long the link claim-role counts.
	ClaimLife = time.Minute
	// FlapCount failovers within FlapWindow pause automatic failover.
	FlapCount  = 3
	FlapWindow = time.Hour
)

// Limits returns the limits that follow from the settings of a resource.
func Limits(t schema.Reader, r symlinktree.Resource) schema.RoleLimits {
	set := schema.AutoFailover.Of(r).Get(t)
	l := schema.RoleLimits{After: max(MinAfter, cmp.Or(set.After, DefaultAfter))}
	if mode := schema.SyncMode.Of(r).Get(t); mode.IsSynchronous() {
		l.Sync, l.MinCopies = mode.Members, set.MinCopies
	} else if set.MaxLoss >= MinMaxLoss {
		l.MaxLoss = set.MaxLoss
	}
	return l
}

// ChosenMinCopies returns the value of min-copies that a resource keeps; 0 if the default applies. A resource that has
// got both synchronous mode and automatic failover without a value, from a version up to 0.7, keeps 1.
func ChosenMinCopies(t schema.Reader, r symlinktree.Resource) int {
	set := schema.AutoFailover.Of(r).Get(t)
	switch {
	case set.MinCopiesIsDefault:
		return 0
	case set.Enabled() && Limits(t, r).Sync > 0:
		return max(1, set.MinCopies)
	}
	return set.MinCopies
}

// WithMargin shortens a duration that another node relies on, so that each clock can be 5 % too fast or too slow.
func WithMargin(span time.Duration) time.Duration { return span / 10 * 9 }

// DropAfter returns for how long a standby may be unreachable, or stall in mode sync, before the holder drops it.
func DropAfter(l schema.RoleLimits, set schema.FailoverSettings) time.Duration {
	if set.DropAfter < MinDropAfter {
		return l.After / 5 * 2
	}
	return min(set.DropAfter, MaxDropAfter(l.After))
}

// MaxDropAfter returns the upper limit of DropAfter. The holder has to drop a standby before that would claim, so that
// it keeps the primary role if only their connection has failed.
func MaxDropAfter(after time.Duration) time.Duration { return after * 2 / 3 }

// MaxLag returns the lag at which the holder drops a standby in the modes async and near. In mode sync it only limits
// the lag of a member for which FLUSH begins to wait.
func MaxLag(l schema.RoleLimits, set schema.FailoverSettings) time.Duration {
	if l.Sync > 0 {
		return DropAfter(l, set)
	}
	return l.MaxLoss / 2
}

// StandbyNames returns the nodes of a list of standbys.
func StandbyNames(list []schema.Standby) []string {
	return lists.Map(list, func(s schema.Standby) string { return s.Node })
}

// AutomaticOf returns the automatic failover that has begun the term of a record.
func AutomaticOf(r schema.RoleRecord) (last schema.Takeover, ok bool) {
	if len(r.Takeovers) == 0 {
		return last, false
	}
	last = r.Takeovers[len(r.Takeovers)-1]
	return last, last.Term == r.Term
}

// RoleRecord returns the newest role record that one of the members has published; zero if there is none.
func RoleRecord(t schema.Reader, r symlinktree.Resource, members []string) (newest schema.RoleRecord) {
	group := schema.Voters.Get(t).ID
	if group == 0 {
		return newest
	}
	for _, m := range members {
		record := schema.Role.Of(r, m).Get(t)
		if record.Group == group && record.Version > newest.Version {
			newest = record
		}
	}
	return newest
}

// RecordApplies reports whether a member needs the role record to become primary.
func RecordApplies(t schema.Reader, r symlinktree.Resource, members []string) bool {
	return len(schema.Voters.Get(t).Nodes) > 0 && (schema.AutoFailover.Of(r).Get(t).Enabled() || RoleRecord(t, r, members).Active())
}
