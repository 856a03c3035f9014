package status

import (
	"slices"

	"mars/cluster/model/history"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// Split describes a split brain: two members whose histories have diverged. The zero Split means that there is none.
type Split struct {
	Found bool
	// Unknown: version links are missing, so the histories of Host1 and Host2 cannot be compared. That does not prove a
	// split brain.
	Unknown bool
	// Host1 and Host2, sorted by name, have the most writes on the side of the primary and on one other side.
	// Context.SplitSides has all sides. After is their last common position ("log-N-ORIGIN,POS"), empty if none is
	// known.
	Host1, Host2, After string
	// Amount1 and Amount2 are the bytes of log that each side has after After. They are lost if the other side is
	// kept.
	Amount1, Amount2 int64
	// Reason tells how the histories differ.
	Reason string
	// CreatedTwice: each of the two has created the resource from its own disk, so they have nothing in common.
	CreatedTwice bool
}

// DetectSplit searches for a split brain of a resource. It needs only the tree.
func DetectSplit(t symlinktree.Reader, res string) Split {
	s, _ := detectSplit(t, history.Read(t, symlinktree.Resource(res)), res)
	return s
}

// detectSplit also returns all sides, that of the designated or last primary first.
func detectSplit(t symlinktree.Reader, h *history.History, res string) (Split, []side) {
	// their links describe a disk that they do not have
	hosts := slices.DeleteFunc(h.Hosts(), func(host string) bool { return Unconfirmed(t, res, host) })
	sides := groupSides(h, hosts, (&Context{Tree: t, Res: res}).designatedOrLast())
	if len(sides) == 0 {
		return unknownHistory(h, hosts), nil
	}
	a, b := min(sides[0].tip(), sides[1].tip()), max(sides[0].tip(), sides[1].tip())
	r := h.Relate(a, b)
	s := Split{Found: true, Host1: a, Host2: b, Amount1: r.ExtraA, Amount2: r.ExtraB, Reason: r.Reason}
	if !r.Common.Log.IsZero() {
		s.After = r.Common.String()
	} else if slices.ContainsFunc(sides[0].members, h.Created) && slices.ContainsFunc(sides[1].members, h.Created) {
		s.CreatedTwice, s.Reason = true, "both have created it, each from its own disk"
	}
	return s, sides
}

// unknownHistory returns the first pair of hosts whose histories cannot be compared; zero if there is none.
func unknownHistory(h *history.History, hosts []string) Split {
	for i, a := range hosts {
		for _, b := range hosts[i+1:] {
			if r := h.Relate(a, b); r.Kind == history.Unknown {
				return Split{Unknown: true, Host1: a, Host2: b, Reason: r.Reason}
			}
		}
	}
	return Split{}
}

// SplitSides returns the members of each side of a split brain, the writer of the side first; nil if there is no split
// brain. The first side is that of the primary. Members before all forks are on no side.
func (c *Context) SplitSides() [][]string {
	return lists.Map(c.evaluateSplit().sides, side.writerFirst)
}

// BehindHole returns the member in whose history there is a gap after the position of host, so that host needs a full
// sync (invalidate). Empty if there is none.
func BehindHole(t symlinktree.Reader, res, host string) string {
	return history.Read(t, symlinktree.Resource(res)).GapBehind(host)
}

// CommonPast returns the last common position ("log-N-ORIGIN,POS") of host and other, if they have diverged or host is
// before a gap. Empty otherwise, or if it is unknown.
func CommonPast(t symlinktree.Reader, res, host, other string) string {
	r := symlinktree.Resource(res)
	h := history.Read(t, r)
	switch rel := h.Relate(host, other); {
	case rel.Kind == history.Diverged && !rel.Common.Log.IsZero():
		return rel.Common.String()
	case rel.Kind == history.BeforeGap:
		at, _ := h.Stands(host)
		rep := schema.Replay.Of(r, host).Get(t) // valid, because Stands has parsed it
		at.Offset = rep.Min                     // after this offset the disk can have a part of the writes
		return at.String()
	}
	return ""
}

// BehindHole does the same for the resource of the context; empty for a primary.
func (c *Context) BehindHole(host string) string {
	if c.is(schema.IsPrimary, host) {
		return ""
	}
	return c.history().GapBehind(host)
}

// ForkStamp returns about when histories have forked: the earliest time at which a host has last updated its link of
// the common log.
func (c *Context) ForkStamp(fork symlinktree.Replay) symlinktree.Stamp {
	var first symlinktree.Stamp
	for at, e := range schema.Version.Row.In(c.Tree.List(schema.ResourceDir.Of(c.Resource()).Path)) {
		if at.Seq == fork.Seq && (first == 0 || e.Stamp < first) {
			first = e.Stamp
		}
	}
	return first
}
