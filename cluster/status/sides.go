package status

import (
	"cmp"
	"slices"
	"strings"

	"mars/cluster/model/history"
	"mars/internal/format/wording"
)

// side is one branch of a split brain, with the members that follow it. Members before all forks are on no side.
type side struct {
	// members has the member with the most writes first. The others have a part of these writes.
	members []string
	// writer is the member that has written the last log of the branch. If that host is not on the side any more, it is
	// the first member.
	writer string
}

// tip returns the member with the most writes.
func (s side) tip() string { return s.members[0] }

// writerFirst returns the writer, then the other members by name.
func (s side) writerFirst() []string {
	others := slices.DeleteFunc(slices.Sorted(slices.Values(s.members)), func(m string) bool { return m == s.writer })
	return slices.Insert(others, 0, s.writer)
}

// String names the side in messages: "a", or "a (with b, c)".
func (s side) String() string {
	if len(s.members) == 1 {
		return s.writer
	}
	return s.writer + " (with " + hostList(s.writerFirst()[1:]) + ")"
}

// hostList joins the names of hosts, for a message or the On of a finding.
func hostList(hosts []string) string { return strings.Join(hosts, ", ") }

func diverged(h *history.History, a, b string) bool { return h.Relate(a, b).Kind == history.Diverged }

// isAhead reports whether a has all writes of b, and more.
func isAhead(h *history.History, a, b string) bool {
	kind := h.Relate(a, b).Kind
	return kind == history.Ahead || kind == history.AfterGap
}

// lastWriter returns the host that has written the log at which host stands.
func lastWriter(h *history.History, host string) string {
	at, _ := h.Stands(host)
	return at.Log.Host
}

// groupSides groups hosts, sorted by name, into sides. The tips of any two sides have diverged. The side of primary is
// the first one. Without a split brain there are no sides.
func groupSides(h *history.History, hosts []string, primary string) (sides []side) {
	for _, host := range divergedHosts(h, hosts) {
		if i := sideOf(h, sides, host); i >= 0 {
			sides[i].members = append(sides[i].members, host)
		} else {
			sides = append(sides, side{members: []string{host}})
		}
	}
	for i, s := range sides {
		sides[i].writer = lastWriter(h, s.tip())
		if !slices.Contains(s.members, sides[i].writer) {
			sides[i].writer = s.tip()
		}
	}
	slices.SortFunc(sides, func(a, b side) int { return strings.Compare(a.writer, b.writer) })
	if i := sideOf(h, sides, primary); i >= 0 {
		return keepSide(h, sides, i)
	}
	return sides
}

// divergedHosts returns the hosts that have diverged from another one. A host with more writes comes first. Of
// hosts with the same writes, the writer comes first.
func divergedHosts(h *history.History, hosts []string) (list []string) {
	for _, a := range hosts {
		if slices.ContainsFunc(hosts, func(b string) bool { return a != b && diverged(h, a, b) }) {
			list = append(list, a)
		}
	}
	rank := make(map[string]int, len(list))
	for _, a := range list {
		for _, b := range list {
			if isAhead(h, a, b) {
				rank[a] += 2
			}
		}
		if lastWriter(h, a) == a {
			rank[a]++
		}
	}
	slices.SortStableFunc(list, func(a, b string) int { return cmp.Compare(rank[b], rank[a]) })
	return list
}

// sideOf returns the index of the first side that host can follow, else of the first one from which it is not known to
// have diverged; -1 if there is none.
func sideOf(h *history.History, sides []side, host string) int {
	unknown := -1
	for i, s := range sides {
		switch kind := h.Relate(host, s.tip()).Kind; {
		case kind == history.Unknown && unknown < 0:
			unknown = i
		case kind != history.Unknown && kind != history.Diverged:
			return i
		}
	}
	return unknown
}

// keepSide returns a copy of sides that begins with side i. A member between two forks can follow several sides, and
// goes to that one.
func keepSide(h *history.History, sides []side, i int) []side {
	out := []side{{slices.Clone(sides[i].members), sides[i].writer}}
	for _, s := range slices.Concat(sides[:i], sides[i+1:]) {
		rest := side{writer: s.tip()}
		for _, m := range s.members {
			if !diverged(h, m, sides[i].tip()) {
				out[0].members = append(out[0].members, m)
				continue
			}
			rest.members = append(rest.members, m)
			if m == s.writer {
				rest.writer = m
			}
		}
		out = append(out, rest)
	}
	return out
}

// writes is what one host has written or replayed, and another one lacks.
type writes struct {
	logged   int64 // bytes of log
	unlogged bool  // there may also be unlogged writes
}

// writesBeyond returns the writes of host that other lacks.
func writesBeyond(h *history.History, host, other string) writes {
	return writes{h.WrittenBeyond(host, other), h.HasUnlogged(host, other)}
}

func (w writes) none() bool { return w == writes{} }

func (w writes) String() string {
	const unlogged = "an unknown amount of unlogged writes"
	logged := wording.Bytes(w.logged)
	switch {
	case !w.unlogged:
		return logged
	case w.logged == 0:
		return unlogged
	}
	return logged + " plus " + unlogged
}

// compare orders by amount. An unknown amount counts as more than any known one.
func (w writes) compare(other writes) int {
	switch {
	case w.unlogged == other.unlogged:
		return cmp.Compare(w.logged, other.logged)
	case w.unlogged:
		return 1
	}
	return -1
}
