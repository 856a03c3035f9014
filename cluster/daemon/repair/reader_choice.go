package repair

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// refusal returns why a member must not be asked; nil if it may.
type refusal func(v view, m member.State, q Request) error

// candidate is a member that may be asked.
type candidate struct {
	member.State
	alive    bool
	heldBack bool // its fetch or replay is paused or delayed
	wasLast  bool // its answer was used last
	disk     logfile.Position
}

// choose returns the members to ask, the best first, and why the others are left out.
func (r *Reader) choose(refuse refusal, q Request) (list []candidate, refusals error) {
	v := r.view()
	for _, m := range v.members.Others(r.cfg.Node) {
		if m.Host == v.primary {
			continue
		}
		if m.Has(member.Untrusted) {
			refusals = errors.Join(refusals, fmt.Errorf("%s is a backup node", m.Host))
			continue
		}
		if err := refuse(v, m, q); err != nil {
			refusals = errors.Join(refusals, err)
			continue
		}
		list = append(list, candidate{
			// The history is too expensive for each read of a client, and where it matters, a refusal has checked it.
			State: m.Ignoring(member.Diverged, member.MissesUnlogged),
			alive: v.alive[m.Host], heldBack: m.HasAny(member.Paused, member.Delayed),
			wasLast: r.last.Load() == m.Host, disk: v.diskPosition(m.Host),
		})
	}
	slices.SortStableFunc(list, compareCandidates)
	return list, refusals
}

// compareCandidates prefers a member that is reachable, has the lesser defects, follows the log, has answered last, and
// has the least lag, in that order.
func compareCandidates(a, b candidate) int {
	return cmp.Or(
		trueFirst(a.alive, b.alive),
		member.Compare(member.Supply, a.State, b.State),
		trueFirst(!a.heldBack, !b.heldBack),
		trueFirst(a.wasLast, b.wasLast),
		cmp.Compare(b.disk.Log.Seq, a.disk.Log.Seq),
		cmp.Compare(b.disk.Offset, a.disk.Offset),
	)
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// provenByAnswer has the defects that do not keep a read repair from asking. The member refuses if it still has one of
// them, or the engine refuses the lineage of its answer. Both know better than the links, and a read must not fail
// because a link is late, or because a marsd is just starting.
var provenByAnswer = []member.Defect{
	member.Inconsistent, member.NoPosition, member.OtherVolumes, member.Closed, member.CannotOpen,
	member.Diverged, member.MissesUnlogged,
}

// refuseForReadRepair lets only the read of a client try an unreachable member, because writeback can wait behind the
// other reads.
func refuseForReadRepair(v view, m member.State, q Request) error {
	if _, inherits := member.InheritedBadBlocks(v.links, v.res); inherits { // until then it would supply zeroes
		return fmt.Errorf("%s is recording the lost ranges of its source", m.Host)
	}
	if isOfClient := q.Since.Log.IsZero(); !isOfClient {
		if err := refuseUnreachable(v, m, q); err != nil {
			return err
		}
	}
	return refuseDefective(m.Ignoring(provenByAnswer...), q.Range)
}

// refuseForResync demands the history of the primary, because nothing corrects or checks the answer.
func refuseForResync(v view, m member.State, q Request) error {
	if err := refuseUnreachable(v, m, q); err != nil {
		return err
	}
	if err := refuseDefective(m, q.Range); err != nil {
		return err
	}
	h := v.history()
	parts, err := h.Since(v.primary, h.Newest(v.primary).Log, v.diskPosition(m.Host))
	if err != nil || history.HasGap(parts) {
		return fmt.Errorf("%s does not follow %s", m.Host, v.primary)
	}
	return nil
}

// refuseUnreachable is the only refusal for data that proves itself: a copy with any defect can have that part right.
func refuseUnreachable(v view, m member.State, _ Request) error {
	if !v.alive[m.Host] {
		return fmt.Errorf("%s is unreachable", m.Host)
	}
	return nil
}

// refuseDefective refuses a member whose content of a range cannot be trusted.
func refuseDefective(m member.State, r extent.Range) error {
	if why := m.Why(member.Supply, member.Forbids); why != "" {
		return fmt.Errorf("%s supplies no blocks: %s", m.Host, why)
	}
	if m.WrongIn(r) { // with EIO, the engine asks for smaller ranges
		return fmt.Errorf("a scrub has found %s different there: %w", m.Host, syscall.EIO)
	}
	return nil
}
