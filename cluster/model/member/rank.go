package member

import (
	"cmp"
	"math/bits"
	"slices"

	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/internal/format/schema"
)

// smallBacklog is the log, in bytes, that a member catches up on so quickly that other things matter more.
const smallBacklog = 64 << 20

// Loss is what the promotion of a member would discard.
type Loss struct {
	Branch   bool  // the whole branch of the old primary
	Volumes  int   // the number of volumes that leave the resource
	Unlogged bool  // writes of unknown size
	Bytes    int64 // of log
}

func compareLoss(a, b Loss) int {
	return cmp.Or(
		falseFirst(a.Branch, b.Branch),
		cmp.Compare(a.Volumes, b.Volumes),
		falseFirst(a.Unlogged, b.Unlogged),
		cmp.Compare(a.Bytes, b.Bytes),
	)
}

// Candidate is a member with the price of its promotion.
type Candidate struct {
	State
	// NeedsForce is set if the promotion would bypass a guard, such as the fencing of automatic failover.
	NeedsForce bool
	Loss       Loss
	// Resumes is set if an interrupted command has designated the member already.
	Resumes bool
	// Backlog is the log, in bytes, that the member has to fetch or replay before it serves.
	Backlog int64
}

// CompareCandidates is the only ranking of the next primary. It returns a negative number if a is the better one.
//
// The promises come first: a failover is fenced if it can be, and loses as little as possible. Among the members that
// are equal in that, the defects decide, and then the time until the resource is back.
func CompareCandidates(a, b Candidate) int {
	return cmp.Or(
		falseFirst(!a.Allows(Primary), !b.Allows(Primary)),
		falseFirst(a.NeedsForce, b.NeedsForce),
		compareLoss(a.Loss, b.Loss),
		falseFirst(!a.Resumes, !b.Resumes),
		Compare(Primary, a.State, b.State),
		falseFirst(a.lacksEnrolment(), b.lacksEnrolment()),
		cmp.Compare(a.backlogClass(), b.backlogClass()),
		falseFirst(!a.isHome(), !b.isHome()),
	)
}

// backlogClass rounds the backlog, so that a few bytes do not outweigh the home of the resource or an even spread.
func (c Candidate) backlogClass() int { return bits.Len64(uint64(max(0, c.Backlog) / smallBacklog)) }

// isHome reports whether a failover or a drain has taken the primary role from this member.
func (s State) isHome() bool { return s.Host == failover.HomeOf(s.res.tree, s.res.name) }

// lacksEnrolment reports whether the voters keep a primary for the resource, and this member is not its standby.
func (s State) lacksEnrolment() bool {
	t, r := s.res.tree, s.res.name
	record := failover.RoleRecord(t, r, s.res.hosts())
	if record.Holder == s.Host || !record.HeldBy(record.Holder) {
		return false
	}
	return failover.WhyNoStandby(t, r, record, s.Host) != ""
}

// Best returns the best of the candidates that may become primary, and the first of equal ones. found is false if
// there is none.
func Best(list []Candidate) (best Candidate, found bool) {
	if len(list) == 0 {
		return best, false
	}
	best = slices.MinFunc(list, CompareCandidates)
	if !best.Allows(Primary) {
		return Candidate{}, false
	}
	return best, true
}

// BestStandby returns the best of some standbys for a handover, which loses nothing; "" if there is none. Each of them
// has declared itself fit in its heartbeats, which are newer than its links, so none is refused here.
func (r *Resource) BestStandby(hosts []string) string {
	if len(hosts) == 0 {
		return ""
	}
	return slices.MinFunc(hosts, func(a, b string) int {
		return CompareCandidates(Candidate{State: r.State(a)}, Candidate{State: r.State(b)})
	})
}

// Successors returns the other members as candidates for the role of old, sorted by name. Each would first fetch the
// logs that the reachable members can send, as a handover and a failover do. The price is an estimate from the
// positions; a command that is about to fail over plans it log by log.
func (r *Resource) Successors(old string) (list []Candidate) {
	isUnreachable := r.State(old).Has(Unreachable)
	for _, s := range r.Others(old) {
		c := s.AsItIs()
		c.NeedsForce = isUnreachable && s.lacksEnrolment()
		if !s.HasAny(Outdated, ReplayStopped) {
			c.Backlog = s.mostLacking(State.sendsLogs, history.Behind)
			c.Loss.Bytes -= c.Backlog
		}
		list = append(list, c)
	}
	return list
}

// AsItIs returns the member as a candidate that is promoted with only the writes that it has, as by primary --force.
func (s State) AsItIs() Candidate {
	everyMember := func(State) bool { return true }
	return Candidate{State: s, Loss: Loss{
		Branch:   s.Has(Diverged),
		Volumes:  len(s.LackingVolumes()),
		Unlogged: s.Has(MissesUnlogged) || s.Replication() == history.Unknown,
		Bytes:    s.mostLacking(everyMember, history.Behind, history.BeforeGap),
	}}
}

// mostLacking returns the most log, in bytes, that this member lacks of another one on the branch of the primary. Only
// members count that counts accepts, and to which this one has one of some relations.
func (s State) mostLacking(counts func(State) bool, kinds ...history.Kind) (bytes int64) {
	for _, other := range s.res.Others(s.Host) {
		relation := s.res.readHistory().Relate(s.Host, other.Host)
		if slices.Contains(kinds, relation.Kind) && counts(other) && !other.Has(Diverged) {
			bytes = max(bytes, relation.ExtraB)
		}
	}
	return bytes
}

// sendsLogs reports whether other members can fetch the logs that this one has.
func (s State) sendsLogs() bool {
	return s.is(schema.IsAttached) && !s.HasAny(Unreachable, Unconfirmed, Untrusted)
}
