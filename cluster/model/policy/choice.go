// Package policy chooses the members that keep the recovery window and write the archive of a resource. The
// administrator sets a retention and an archive for the whole resource, and all nodes have to derive the same choice
// from that without a coordinator. So its functions are pure.
//
// # Guarantees
//
//   - A member that has a setting stays its keeper through handovers, restarts and drains.
//   - If all writers of the archive are about to go, a further member is chosen for a second archive.
//   - No result removes, shortens or redirects a setting, or changes a typed or protected one, because any node can
//     write a policy.
//     Only a second archive without a recovery point can end; see Relief.
//
// # Non-guarantees
//
//   - Members that cannot reach each other can both begin. Only a command on one of them ends its part.
package policy

import (
	"cmp"
	"crypto/sha256"
	"slices"
	"time"

	"mars/cluster/model/failover"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// Kind is the subject of a policy. Its text is part of the names of commands and conditions.
type Kind string

// The kinds.
const (
	Retention Kind = "retention"
	Archive   Kind = "archive"
)

// Limits for the silence of a member.
const (
	beginGracePeriod  = time.Minute      // then it is not chosen
	keeperGracePeriod = 30 * time.Minute // then it is replaced, which costs a full image
)

// Settings are a retention and an archive. A zero one is off.
type Settings struct {
	Retention schema.RetentionPolicy
	Archive   schema.ArchiveWish // with an interval. A target without a name has its address here
}

// Has reports whether a setting is on.
func (s Settings) Has(k Kind) bool {
	return (k == Retention && s.Retention.Keep > 0) || (k == Archive && s.Archive.Keep > 0)
}

func (s Settings) equals(k Kind, other Settings) bool {
	return (k == Retention && s.Retention == other.Retention) || (k == Archive && s.Archive == other.Archive)
}

// Covers reports whether a setting keeps all that another one keeps.
func (s Settings) Covers(k Kind, other Settings) bool {
	return (k == Retention && !ShortensRetention(other.Retention, s.Retention)) || (k == Archive && !ShortensArchive(other.Archive, s.Archive))
}

// Member is a member, or a placed replica that is about to join.
type Member struct {
	Host     string
	Settings          // in force
	Taken    Settings // from policies
	Silence  time.Duration

	Able      bool // it is a full member of the cluster
	HasTarget bool
	Hindered  bool // it is switched off, delayed, or being moved
	Primary   bool
	Drained   bool
	Protected bool
	Backup    bool // a backup node, whose targets are its own

	Leaves   bool   // a move waits until another member writes its archive
	Succeeds bool   // it is the new replica of that move
	Relieves bool   // see schema.WishState
	NoRoom   string // see schema.WishState

	RecoveryWindowGrows bool
	HasPointInTime      bool   // in its archive
	ArchiveProblem      string // why that cannot begin, change or continue
}

// departs reports whether a member is about to go.
func (m Member) departs() bool { return m.Drained || m.Leaves }

func (m Member) gracePeriod() time.Duration {
	if m.Drained {
		return failover.DrainLimit
	}
	return keeperGracePeriod
}

// Resource has the inputs of the choice.
type Resource struct {
	Name    string
	Wanted  Settings
	Members []Member
}

// Member returns the member on a host; a zero one if there is none.
func (r Resource) Member(host string) *Member {
	if i := slices.IndexFunc(r.Members, func(m Member) bool { return m.Host == host }); i >= 0 {
		return &r.Members[i]
	}
	return new(Member)
}

// Follows reports whether a setting of a member has the value of a present or former policy. Any other one was typed
// there.
func (r Resource) Follows(k Kind, m Member) bool {
	return m.Has(k) && (m.equals(k, m.Taken) || m.equals(k, r.Wanted))
}

// onlyQueues reports whether a member has its retention only because of an archive.
func (r Resource) onlyQueues(m Member) bool {
	return m.Retention == Queue && (m.Has(Archive) || (m.Taken.Retention == Queue && r.Wanted.Has(Archive)))
}

// holds reports whether a setting of a member stands for the policy, so that no further member begins.
func (r Resource) holds(k Kind, m Member) bool {
	if k == Retention {
		return m.Has(k) && (!r.onlyQueues(m) || m.Covers(k, r.Wanted))
	}
	return m.Has(k) && !m.Backup && (m.Archive.Target == r.Wanted.Archive.Target || r.Follows(k, m))
}

// Keepers returns the members whose setting stands for the policy, apart from those that have been unreachable for
// long.
func (r Resource) Keepers(k Kind) []Member {
	return lists.Filter(r.Members, func(m Member) bool { return r.holds(k, m) && m.Silence < m.gracePeriod() })
}

// NeedsRelief reports whether the archive has writers, and all of them are about to go.
func (r Resource) NeedsRelief() bool {
	keepers := r.Keepers(Archive)
	return len(keepers) > 0 && !slices.ContainsFunc(keepers, func(m Member) bool { return !m.departs() })
}

// Relieves returns the next value of that field of a member. It lasts while another member has an archive.
func (r Resource) Relieves(m Member) bool {
	if r.NeedsRelief() && r.Choose(Archive) == m.Host {
		return true
	}
	return m.Relieves && slices.ContainsFunc(r.Members, func(other Member) bool { return other.Host != m.Host && other.Has(Archive) })
}

// candidates returns the members that could begin with a setting; none if the keepers suffice.
func (r Resource) candidates(k Kind) []Member {
	able := lists.Filter(r.Members, func(m Member) bool {
		canRetain := k == Retention && !m.Protected
		canArchive := k == Archive && m.HasTarget && !m.Has(k)
		return m.Able && m.Silence < beginGracePeriod && (canRetain || canArchive)
	})
	switch {
	case len(r.Keepers(k)) == 0:
		return able
	case k == Archive && r.NeedsRelief():
		return lists.Filter(able, func(m Member) bool { return !m.departs() && !m.Hindered })
	}
	return nil
}

// Choose returns the member that has to begin with a setting; "" if none has to, or none can.
func (r Resource) Choose(k Kind) string {
	able := r.candidates(k)
	// A member that hears no primary gets no writes, and can be the one that is cut off.
	cutOff := slices.ContainsFunc(r.Members, func(m Member) bool { return m.Primary && m.Silence >= beginGracePeriod })
	if !r.Wanted.Has(k) || len(able) == 0 || cutOff {
		return ""
	}
	rank := func(m Member) (key []byte) {
		// An archive reads the recovery window, so one member should have both.
		hasOther := m.Has(Retention) || (k == Retention && r.Choose(Archive) == m.Host)
		for _, worse := range []bool{m.Hindered, !m.Succeeds, m.Primary, m.Drained, !hasOther} {
			if worse {
				key = append(key, 1)
			} else {
				key = append(key, 0)
			}
		}
		spread := sha256.Sum256([]byte(r.Name + "/" + m.Host))
		return append(key, spread[:]...)
	}
	return slices.MinFunc(able, func(x, y Member) int { return slices.Compare(rank(x), rank(y)) }).Host
}

// Next returns the settings that marsd gives a member.
func (r Resource) Next(m Member) Settings {
	next := m.Settings
	takes := func(k Kind) bool {
		if !m.Able || !r.Wanted.Has(k) {
			return false
		}
		continues := r.holds(k, m) && r.Follows(k, m)
		return continues || r.Choose(k) == m.Host
	}
	if takes(Archive) {
		next.Archive = LongerArchive(m.Archive, r.Wanted.Archive)
	}
	if takes(Retention) && !m.Protected { // a protected replica stalls when its recovery window lacks space
		next.Retention = LongerRetention(m.Retention, r.Wanted.Retention)
	}
	if takes(Archive) {
		next.Retention = cmp.Or(next.Retention, Queue)
	}
	return next
}

// Differing returns the members that only a command on their node can bring to the policy: those with more of a former
// policy, and those with less while no keeper meets it.
func (r Resource) Differing(k Kind) []Member {
	met := slices.ContainsFunc(r.Keepers(k), func(m Member) bool { return r.Next(m).Covers(k, r.Wanted) })
	return lists.Filter(r.Keepers(k), func(m Member) bool {
		if !met {
			return true
		}
		keepsFormerPolicy := r.Follows(k, m) && !r.Next(m).equals(k, r.Wanted)
		return keepsFormerPolicy && (k == Archive || !r.onlyQueues(m))
	})
}

// NextChange returns the time after which further silence can change the choice; 0: it cannot.
func (r Resource) NextChange() (after time.Duration) {
	for _, m := range r.Members {
		for _, limit := range []time.Duration{beginGracePeriod, m.gracePeriod()} {
			if rest := limit - m.Silence; m.Silence > 0 && rest > 0 {
				after = min(cmp.Or(after, rest), rest)
			}
		}
	}
	return after
}
