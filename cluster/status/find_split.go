package status

import (
	"cmp"
	"slices"
	"strings"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/remote"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// resolution is the advised end of a split brain.
type resolution struct {
	keep side
	lose []side
	// taker is the member of keep that has to become primary by force; empty if the designated primary stays.
	taker string
}

// source returns the member whose writes are kept.
func (r resolution) source() string { return cmp.Or(r.taker, r.keep.tip()) }

// split reports a split brain: the operator has to choose a side. It returns false for a secondary that can follow the
// designated primary, because the split brain does not explain its state.
func (x *finder) split() bool {
	sides := x.evaluateSplit().sides
	if len(sides) == 0 {
		return false
	}
	r := x.resolve(sides)
	reachable, silent := x.toInvalidate(r)
	for _, m := range append([]string{r.taker}, reachable...) {
		if m != "" && m != x.Host && x.reachable(m) && x.refusedLog(m) == "" {
			x.unusable(m) // first, because nothing can be saved without its disk
		}
	}
	p := x.Designated()
	switch {
	case p == "":
		x.addSplit(condSplitBrainNoPrimary, r, reachable, silent)
	case r.taker != "":
		x.addSplit(condSplitBrainEmpty, r, reachable, silent)
	case x.r.Split.CreatedTwice:
		x.addSplit(CondCreatedTwice, r, reachable, silent)
	case findRejoins(x, reachable):
	case len(reachable) == 0:
		x.silentSides(r)
	default:
		x.addSplit(CondSplitBrain, r, reachable, silent)
	}
	if p == "" || p == x.Host {
		return true
	}
	if !diverged(x.history(), x.Host, p) {
		return false
	}
	x.primarySilent()
	return true
}

// reachable reports whether a command can run on a member.
func (x *finder) reachable(member string) bool { return member == x.Node || !x.Silent(member) }

// resolve chooses the side to keep. That is the side of the designated or last primary, unless a reachable member of
// another side has all its writes and more. Of several such sides the one with the most writes is kept.
func (x *finder) resolve(sides []side) resolution {
	h := x.history()
	keep := 0
	taker := ""
	most := writes{}
	for i := 1; i < len(sides) && !x.r.Split.CreatedTwice && !keepsDesignated(x); i++ {
		m := x.takerOn(sides[i])
		if m == "" || !writesBeyond(h, sides[0].tip(), m).none() {
			continue
		}
		if more := writesBeyond(h, m, sides[0].tip()); more.compare(most) > 0 {
			keep = i
			taker = m
			most = more
		}
	}
	if original := x.originalOfEmptyTwin(sides); original > 0 {
		keep = original
		taker = cmp.Or(x.takerOn(sides[keep]), sides[keep].writer)
	}
	if taker == "" && x.Designated() == "" { // invalidate needs a primary as its source
		taker = cmp.Or(x.takerOn(sides[0]), sides[0].writer)
	}
	sides = keepSide(h, sides, keep)
	return resolution{keep: sides[0], lose: sides[1:], taker: taker}
}

// originalOfEmptyTwin returns the index of a side with data, if the resource was created twice, and the first side has
// only zeroes; else 0.
func (x *finder) originalOfEmptyTwin(sides []side) int {
	isEmpty := func(s, opponent side) bool {
		return diskstate.UnwrittenOn(x.Tree, x.Res, x.history(), s.tip(), opponent.tip())
	}
	for i := 1; i < len(sides) && x.r.Split.CreatedTwice; i++ {
		if isEmpty(sides[0], sides[i]) && !isEmpty(sides[i], sides[0]) {
			return i
		}
	}
	return 0
}

// overtaken returns the members of the kept side that have writes which the taker lacks. They diverge when it becomes
// primary.
func (x *finder) overtaken(r resolution) (list []string) {
	h := x.history()
	if r.taker == "" || (r.taker == r.keep.writer && lastWriter(h, r.taker) == r.taker) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(r.keep.members), func(m string) bool { return !isAhead(h, m, r.taker) })
}

// toInvalidate returns the members that have to be copied again, by name.
func (x *finder) toInvalidate(r resolution) (reachable, silent []string) {
	all := x.overtaken(r)
	for _, s := range r.lose {
		all = append(all, s.members...)
	}
	slices.Sort(all)
	for _, m := range all {
		if x.reachable(m) {
			reachable = append(reachable, m)
		} else {
			silent = append(silent, m)
		}
	}
	return reachable, silent
}

// addSplit adds the finding that names all sides, and what the resolution keeps and discards.
func (x *finder) addSplit(condition *Condition, r resolution, reachable, silent []string) {
	first, losers := r.lose[0], reachable
	if len(losers) == 0 {
		losers = silent
	}
	link, sides := schema.Replay.Of(x.Res, first.writer).Path, x.describeSides(r)
	text := sentenceList(sides) + " that the other one lacks"
	switch {
	case condition == condSplitBrainEmpty: // the problem begins with the side of the primary
		link, text = schema.Replay.Of(x.Res, r.taker).Path, sentenceList(slices.Delete(sides, 1, 2))+" that "+x.Designated()+" lacks"
	case len(sides) > 2:
		text = sentenceList(sides) + " that another side lacks"
	}
	hint := x.silenceHint(r, reachable, silent)
	if condition == CondSplitBrain {
		hint += x.otherChoice(r) + rejoinHint(x)
	}
	how := "was made primary by force"
	if x.r.Split.CreatedTwice {
		how = "has created the resource again"
	}
	x.Add(condition, link, "reason", x.r.Split.Reason, "sides", text, "keep", r.keep.String(), "lose", first.String(), "taker", r.taker,
		"loses", x.discarded(r), "losers", hostList(losers), "hint", hint, "others", hostList(x.opponents()),
		"creator", first.writer, "losedisk", schema.Disk.Of(x.Res, first.writer).Get(x.Tree),
		"how", how, "size", wording.Bytes(x.r.SizeBytes))
}

// otherChoice tells how to keep a losing side on which an application still runs; empty if there is none.
func (x *finder) otherChoice(r resolution) string {
	for _, s := range r.lose {
		if m, res := s.writer, x.r.Resource; x.reachable(m) && x.is(schema.IsPrimary, m) &&
			schema.OpenCount.Of(x.Res, m).Get(x.Tree) != 0 && !remote.IsDisklessClient(x.Tree, x.Res, m) {
			return ". The device is still in use on " + m + ", and has to be closed for the action. If " +
				x.Designated() + " was made primary by mistake, run instead on " + m +
				": " + forcedFailoverOf(res)
		}
	}
	return ""
}

// describeSides returns "SIDE has AMOUNT" for each side, the kept one first. Its amount is the most that another side
// lacks. The other amounts are what it lacks itself.
func (x *finder) describeSides(r resolution) (list []string) {
	h, kept := x.history(), writes{}
	for _, s := range r.lose {
		list = append(list, s.String()+" has "+writesBeyond(h, s.tip(), r.keep.tip()).String())
		if w := writesBeyond(h, r.keep.tip(), s.tip()); w.compare(kept) > 0 {
			kept = w
		}
	}
	return slices.Insert(list, 0, r.keep.String()+" has "+kept.String())
}

// opponents returns the members that are not on the side of the primary, by name.
func (x *finder) opponents() (list []string) {
	for _, s := range x.evaluateSplit().sides[1:] {
		list = append(list, s.members...)
	}
	slices.Sort(list)
	return list
}

// discarded describes the writes that are lost by a resolution.
func (x *finder) discarded(r resolution) string {
	if x.r.Split.CreatedTwice {
		return "the whole disk of " + r.lose[0].writer
	}
	var parts []string
	add := func(host, name string) {
		if w := writesBeyond(x.history(), host, r.source()); !w.none() {
			parts = append(parts, w.String()+" of "+name)
		}
	}
	if ahead := x.overtaken(r); len(ahead) > 0 {
		add(ahead[0], ahead[0])
	}
	for _, s := range r.lose {
		add(s.tip(), s.writer)
	}
	if len(parts) == 0 {
		return "nothing"
	}
	return sentenceList(parts)
}

// silenceHint tells what unreachable members mean for a resolution; empty if all are reachable.
func (x *finder) silenceHint(r resolution, reachable, silent []string) (hint string) {
	needed := cmp.Or(r.taker, x.Designated())
	if !x.reachable(needed) {
		hint = ". The action needs " + needed + ", which is unreachable"
	}
	if len(silent) > 0 {
		hint += ". Unreachable, and possibly with more writes: " + hostList(silent)
	}
	if len(silent) > 0 && len(reachable) > 0 {
		hint += ". Run marsadm why again when an unreachable member is back"
	}
	return hint
}

// silentSides reports that only unreachable members have diverged from the primary. No command can run on them.
func (x *finder) silentSides(r resolution) {
	for _, s := range r.lose {
		silence := x.Contact(s.writer).Silence.Seconds()
		x.Add(condSplitBrainSilent, schema.Replay.Of(x.Res, s.writer).Path, "member", s.writer, "keep", r.keep.writer, "lose", s.String(),
			"loses", writesBeyond(x.history(), s.tip(), r.keep.tip()).String(), "age", wording.AgeText(silence)).Worse(
			x.ResourceLimits().Silent.Rising(silence))
		x.reported[s.writer] = true
	}
}

// sentenceList joins parts like "x, y and z".
func sentenceList(parts []string) string {
	last := len(parts) - 1
	if last == 0 {
		return parts[0]
	}
	return strings.Join(parts[:last], ", ") + " and " + parts[last]
}
