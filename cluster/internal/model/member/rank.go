package member

import (
	"cmp"
	"math/bits"
	"slices"

	"mars/cluster/history"
	"mars/cluster/internal/model/auto"
	"mars/cluster/internal/model/failover"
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
	record := auto.Record(t, r, s.res.hosts())
	if record.Holder == s.Host || !record.HeldBy(record.Holder) {
		return false
	}
	return auto.WhyNoStandby(t, r, record, s.Host) != ""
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

// BestOf returns the best of some members whose promotion costs the same, as after a handover; "" if none may become
// primary.
func (r *Resource) BestOf(hosts []string) string {
	list := make([]Candidate, len(hosts))
	for i, host := range hosts {
		list[i] = Candidate{State: r.State(host)}
	}
	best, _ := Best(list)
	return best.Host
}

// Successors returns the other members as candidates for the role of old, sorted by name. Their price is estimated
// from the links alone. A command that is about to fail over plans it log by log instead.
func (r *Resource) Successors(old string) (list []Candidate) {
	isUnreachable := r.State(old).Has(Unreachable)
	for _, s := range r.Others(old) {
		c := Candidate{State: s, NeedsForce: isUnreachable && s.lacksEnrolment()}
		c.Loss, c.Backlog = s.estimate()
		list = append(list, c)
	}
	return list
}

// estimate returns what the promotion of the member would lose, and how much log it could fetch before that.
func (s State) estimate() (loss Loss, fetchable int64) {
	loss = Loss{Branch: s.Has(Diverged), Volumes: len(s.LackingVolumes()), Unlogged: s.Has(MissesUnlogged)}
	canReplay := !s.HasAny(Outdated, ReplayStopped)
	var lacks int64
	for _, other := range s.res.Others(s.Host) {
		relation := s.res.readHistory().Relate(s.Host, other.Host)
		isBehind := relation.Kind == history.Behind || relation.Kind == history.BeforeGap
		if !isBehind || other.Has(Diverged) {
			continue
		}
		lacks = max(lacks, relation.ExtraB)
		if canReplay && relation.Kind == history.Behind && other.sendsLogs() {
			fetchable = max(fetchable, relation.ExtraB)
		}
	}
	loss.Bytes = lacks - fetchable
	return loss, fetchable
}

// sendsLogs reports whether other members can fetch the logs that this one has.
func (s State) sendsLogs() bool {
	return s.is(schema.IsAttached) && !s.HasAny(Unreachable, Unconfirmed, Untrusted)
}
