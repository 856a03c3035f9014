package status

import (
	"cmp"

	"mars/cluster/history"
)

// side is one host of a split brain, with the writes that the other host lacks.
type side struct {
	host     string
	logged   int64 // bytes of log
	unlogged bool  // it may also have writes that are in no log
}

func (s side) hasWritten() bool { return s.logged > 0 || s.unlogged }

// amount describes the writes of the side.
func (s side) amount() string {
	text := HumanNumber(float64(s.logged))
	if s.unlogged {
		text += " plus unlogged writes"
	}
	return text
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
	case x.c.Designated() == keep.host && x.hasAllWrites(lose, keep):
		x.add("split-brain-empty", link, values...)
	default:
		x.add("split-brain", link, values...)
	}
	return true
}

// sides returns the side of the primary as the one to keep. Without a designated primary, a reachable side that has all
// writes is kept instead.
func (x *finder) sides(s *SplitReport) (keep, lose side) {
	h := x.c.history()
	keep = side{s.Hosts[0], s.Lost[0], h.HasUnlogged(s.Hosts[0], s.Hosts[1])}
	lose = side{s.Hosts[1], s.Lost[1], h.HasUnlogged(s.Hosts[1], s.Hosts[0])}
	if x.followsPrimary(lose.host) && !x.followsPrimary(keep.host) {
		keep, lose = lose, keep
	}
	if x.c.Designated() == "" && !s.CreatedTwice && x.hasAllWrites(lose, keep) && x.c.Alive(lose.host) {
		keep, lose = lose, keep
	}
	return keep, lose
}

// hasAllWrites reports whether only side a has written since the fork, and has a usable disk.
func (x *finder) hasAllWrites(a, b side) bool {
	return a.hasWritten() && !b.hasWritten() && !OtherDisk(x.c.Tree, x.r.Resource, a.host) && Unsynced(x.c.Tree, x.res(), a.host) == nil
}

// followsPrimary reports whether host is the designated primary, or has the same history. If none is designated, the
// last one counts.
func (x *finder) followsPrimary(host string) bool {
	p := cmp.Or(x.c.Designated(), x.c.Value(x.res().LastPrimaryPath()))
	return p == host || p != "" && x.c.history().Relate(host, p).Kind != history.Diverged
}
