package history

import (
	"math"
	"slices"

	"mars/internal/format/schema"
	"mars/logfile"
)

// Need is the range of log numbers that a member still has to replay, From and To included.
type Need struct {
	Member   string
	From, To int
}

// Needs lists the needs of all members. Logs outside all ranges may be deleted.
type Needs struct {
	List []Need
	// Known is false while a member has no position yet, because it is joining.
	Known bool
}

// Has reports whether a member needs a log with that number. While Known is false, every log counts as needed.
// After a failover, two logs can have that number; the code in neededlogs*.go tells them apart.
func (n Needs) Has(seq int) bool {
	return !n.Known || slices.ContainsFunc(n.List, func(m Need) bool { return m.From <= seq && seq <= m.To })
}

// Oldest returns the lowest number that is needed; 0 if unknown.
func (n Needs) Oldest() (seq int) {
	for _, m := range n.List {
		if n.Known && (seq == 0 || m.From < seq) {
			seq = m.From
		}
	}
	return seq
}

// Needs returns which logs each member still has to replay. A member before a gap needs the logs up to the gap only:
// after it, only a full resync helps. A secondary that has diverged needs the logs from the fork on, for its rejoin. A
// copy for which the primary keeps no logs needs none, except those with its lost writes.
func (h *History) Needs() Needs {
	head, _ := h.leader()
	n := Needs{Known: true}
	for _, m := range h.replicas() {
		if h.tree != nil && m != head && schema.GivenUp(h.tree, h.r, m) {
			n.List = append(n.List, h.lostWrites(m, head)...)
			continue
		}
		at, ok := h.positions[m]
		if !ok {
			return Needs{}
		}
		need := Need{Member: m, From: at.Seq, To: math.MaxInt}
		if rel := h.Relate(m, head); rel.Kind == BeforeGap {
			here, _ := h.Stands(m)
			if here == rel.Gap {
				continue
			}
			need.To = rel.Gap.Log.Seq
		} else if rel.Kind == Diverged && !rel.Common.Log.IsZero() && (!h.isPrimary[m] || h.failsOver(m)) {
			need.From = min(need.From, h.firstAfter(rel.Common))
		}
		n.List = append(n.List, need)
	}
	return n
}

// lostWrites returns the logs from the fork to the end of a member that has diverged, and is expected back. It saves
// their writes when it rejoins.
func (h *History) lostWrites(member, head string) []Need {
	rel := h.Relate(member, head)
	if rel.Kind != Diverged || rel.Common.Log.IsZero() || schema.Abandoned(h.tree, h.r, member) {
		return nil
	}
	end, _ := h.Stands(member)
	return []Need{{Member: member, From: min(h.positions[member].Seq, h.firstAfter(rel.Common)), To: end.Log.Seq}}
}

// failsOver reports whether a member has automatic failover. If it has died as primary, it saves its lost writes when
// it rejoins.
func (h *History) failsOver(member string) bool {
	return h.tree != nil && schema.Role.Of(h.r, member).Get(h.tree).Active()
}

// firstAfter returns the number of the first log that can have writes after a fork.
func (h *History) firstAfter(fork logfile.Position) int {
	if h.Length(fork.Log) > fork.Offset {
		return fork.Log.Seq
	}
	return fork.Log.Seq + 1
}

// replicas returns the members, and other hosts with a replay link: the rest of their links may be late or already
// deleted.
func (h *History) replicas() []string {
	list := append(h.Hosts(), h.members...)
	slices.Sort(list)
	return slices.Compact(list)
}

// NeededLinks returns the number of the oldest version link that is still needed to relate the histories of the
// members. Without these links a split brain looks like a replica that is behind, or the reverse. The links between the
// position of a primary's disk and the log that it writes are needed, too: its replay link names only the former.
func (h *History) NeededLinks() (seq int, known bool) {
	members := h.replicas()
	for _, m := range members {
		if _, ok := h.positions[m]; !ok {
			return 0, false
		}
	}
	for i, a := range members {
		if disk := h.positions[a].Seq; seq == 0 || disk < seq {
			seq = disk
		}
		for _, b := range members[i:] {
			seq = min(seq, seqBeforeCommon(h.ancestry(a), h.ancestry(b)))
		}
	}
	return seq, seq > 0
}

// seqBeforeCommon returns the number of the log before the newest common log of two histories. Without a common log it
// is the oldest known number.
func seqBeforeCommon(a, b ancestry) int {
	for i, s := range a.sections {
		if b.find(s.log) >= 0 {
			return a.sections[min(i+1, len(a.sections)-1)].log.Seq
		}
	}
	return min(a.oldest().Seq, b.oldest().Seq)
}
