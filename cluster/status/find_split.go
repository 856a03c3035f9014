package status

import (
	"slices"

	"mars/cluster/history"
)

// side is one host of a split brain, with the writes that the other host lacks.
type side struct {
	host     string
	logged   int64 // bytes of log
	unlogged bool  // the host may also have unlogged writes
}

func (s side) hasWritten() bool { return s.logged > 0 || s.unlogged }

// amount describes the writes of the side.
func (s side) amount() string {
	const unlogged = "an unknown amount of unlogged writes"
	logged := HumanNumber(float64(s.logged))
	switch {
	case !s.unlogged:
		return logged
	case s.logged == 0:
		return unlogged
	}
	return logged + " plus " + unlogged
}

// split reports a split brain: the operator has to choose a side. Members that are in front of the fork lose nothing.
func (x *finder) split() bool {
	s := x.r.Split
	if s == nil {
		return false
	}
	keep, lose := x.sides(s)
	link := x.res().ReplayPath(lose.host)
	values := []string{"keep", keep.host, "lose", lose.host, "losedisk", x.c.Value(x.res().DataPath(lose.host)), "size", HumanNumber(float64(x.r.SizeBytes)),
		"keeps", keep.amount(), "loses", lose.amount(), "reason", s.Reason}
	gone := x.c.Contact(lose.host)
	if lose.host != x.r.Host && gone.Within(x.c.silenceLimit()) {
		x.unusable(lose.host) // first, because nothing can be saved without its disk
	}
	switch {
	case s.CreatedTwice:
		x.add("created-twice", link, values...)
	case x.c.Designated() == "": // invalidate has no source
		x.add("split-brain-no-primary", link, values...)
	case lose.host != x.c.Node && !gone.Within(x.c.silenceLimit()) && x.c.Alive(keep.host): // no command can run on it
		x.add("split-brain-silent", link, append(values, "member", lose.host, "age", HumanSeconds(gone.Silence.Seconds()))...).worse(x.c.limits().Silent.Rising(gone.Silence.Seconds()))
		x.reported[lose.host] = true
	case x.c.Designated() == keep.host && x.hasAllWrites(lose):
		x.add("split-brain-empty", link, values...)
	default:
		x.add("split-brain", link, values...)
	}
	return true
}

// sides returns the side of the primary as the one to keep. If only the other side has written, lose names the member
// that should take the role back. Without a designated primary, a reachable side that has all writes is kept instead,
// and keep names the member that should become primary.
func (x *finder) sides(s *SplitReport) (keep, lose side) {
	keep = side{s.Hosts[0], s.Lost[0], s.Unlogged[0]}
	lose = side{s.Hosts[1], s.Lost[1], s.Unlogged[1]}
	if x.followsPrimary(lose.host) && !x.followsPrimary(keep.host) {
		keep, lose = lose, keep
	}
	switch designated := x.c.Designated(); {
	case s.CreatedTwice:
		return keep, lose
	case designated == keep.host && x.hasAllWrites(lose):
		return keep, x.newestOnBranch(lose, keep.host)
	case designated != "":
		return keep, lose
	}
	if x.hasAllWrites(lose) && x.c.Alive(lose.host) {
		keep, lose = lose, keep
	}
	return x.newestOnBranch(keep, lose.host), lose
}

// newestOnBranch returns the usable member with the most writes on the branch of s, and the writes that other lacks.
func (x *finder) newestOnBranch(s side, other string) side {
	h := x.c.history()
	for _, m := range h.Hosts() {
		if kind := h.Relate(m, s.host).Kind; (kind == history.Ahead || kind == history.AfterGap) && hasUsableDisk(x.c.Tree, x.res(), m) && x.c.Alive(m) {
			s = side{m, h.Relate(m, other).ExtraA, h.HasUnlogged(m, other)}
		}
	}
	return s
}

// hasAllWrites reports whether s has written since the fork and has a usable disk, and no member on another branch has
// written.
func (x *finder) hasAllWrites(s side) bool {
	if !s.hasWritten() || !hasUsableDisk(x.c.Tree, x.res(), s.host) {
		return false
	}
	h := x.c.history()
	return !slices.ContainsFunc(h.Hosts(), func(other string) bool {
		rel := h.Relate(other, s.host)
		return rel.Kind == history.Diverged && (rel.ExtraA > 0 || h.HasUnlogged(other, s.host))
	})
}

// followsPrimary reports whether host is the designated primary, or has the same history. If none is designated, the
// last one counts.
func (x *finder) followsPrimary(host string) bool {
	p := x.c.designatedOrLast()
	return p == host || p != "" && x.c.history().Relate(host, p).Kind != history.Diverged
}
