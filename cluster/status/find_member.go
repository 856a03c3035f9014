package status

import (
	"fmt"
	"slices"

	"mars/internal/message"
	"mars/symlinktree"
)

// replicas reports problems of the other members that prevent them from taking over.
func (x *finder) replicas() {
	limits := x.c.limits()
	for _, m := range x.r.Replicas {
		if x.unwritableMember(m.Host) {
			continue
		}
		if m.Unconfirmed {
			if m.Host != x.c.Designated() { // primary-replaced covers that one
				x.add("unconfirmed", x.res().ActualPath(m.Host, symlinktree.Unconfirmed), "member", m.Host, "memberdisk", x.c.Value(x.res().DataPath(m.Host)))
			}
			continue
		}
		if x.r.Role == "Primary" && !x.r.Emergency && BehindHole(x.c.Tree, x.r.Resource, m.Host) != "" {
			x.add("replica-before-gap", x.res().ReplayPath(m.Host), "member", m.Host)
		}
		if x.secretDiffers(m.Host) || x.reported[m.Host] {
			continue
		}
		if m.Host == x.c.Designated() {
			x.oneWayConnection(m)
			continue
		}
		if m.Stopped {
			x.add("replica-stopped", symlinktree.ActualPath(m.Host, "alive"), "member", m.Host)
			continue
		}
		if x.silentMember(m.Host, "replica-unheard", "replica-silent") {
			continue
		}
		x.oneWayConnection(m)
		x.unusable(m.Host)
		x.spaceLow(m)
		if x.syncing(m.Host) {
			continue
		}
		late := Info
		if m.Lag != nil {
			late = limits.Lag.Rising(*m.Lag - x.c.replayDelay(m.Host))
		}
		if f := x.paused(m.Host); f != nil {
			f.worse(late)
		} else if late > Info && !diverged(x.c.history(), m.Host, x.c.Designated()) { // the split brain is the cause
			x.behind(m).worse(late)
		}
	}
}

// syncing reports the full sync of a reachable member, with the findings that this member has itself.
func (x *finder) syncing(member string) bool {
	if x.c.SyncRest(member) == 0 || !x.c.On(x.res().TodoPath(member, symlinktree.SwitchAttach)) {
		return false
	}
	if p := x.c.Designated(); p != "" && p != x.r.Host && x.secretDiffers(p) {
		return true
	}
	y := x.finderFor(member)
	if y.sync(); len(y.findings) > 0 && y.findings[0].in(sourceConditions) {
		y.findings = y.findings[1:] // the findings about the primary cover it
	}
	x.adopt(y.findings, Warning)
	return true
}

// paused reports a reachable member on which a switch is off that it needs, with the conditions that this member finds
// itself.
func (x *finder) paused(m string) *Finding {
	off := func(name string) bool {
		v, ok := x.c.Tree.Get(x.res().TodoPath(m, name))
		return ok && !symlinktree.Switch(v)
	}
	add := func(name, by string, left int64) *Finding {
		f := x.add(name, x.res().TodoPath(m, by), "host", m, "member", m, "left", HumanNumber(float64(left)))
		f.State = "" // the state words belong to the host of the report
		return f
	}
	switch a := x.c.Amounts(m); {
	case off(symlinktree.SwitchAttach):
		return add("detached", symlinktree.SwitchAttach, 0)
	case off(symlinktree.SwitchConnect):
		f := x.fetchPaused(m, HumanNumber(float64(a.FetchRest())))
		f.State = ""
		return f
	case off(symlinktree.SwitchAllowReplay):
		return add("replay-paused", symlinktree.SwitchAllowReplay, a.ReplayRest())
	}
	return nil
}

// behind reports a member whose disk is old. Writes in its log are not lost.
func (x *finder) behind(m ReplicaReport) *Finding {
	link, age := x.res().ReplayPath(m.Host), HumanSeconds(*m.Lag)
	lacks, log := x.missingLogAge(m.Host, x.c.Amounts(m.Host).FetchRest())
	if lacks {
		return x.add("replica-behind", link, "member", m.Host, "age", age)
	}
	return x.add("replica-not-replayed", link, "member", m.Host, "age", age, "log", log)
}

// fetchStopLevel is the level of actual-H/emergency at which secondaries stop fetching.
const fetchStopLevel = 3

// spaceLow reports a reachable member that has no space for new logs.
func (x *finder) spaceLow(m ReplicaReport) {
	link := symlinktree.ActualPath(m.Host, "emergency")
	if level := x.c.Int(link); level >= fetchStopLevel && x.c.Alive(m.Host) {
		x.add("replica-full", link, "member", m.Host, "level", fmt.Sprint(level))
	}
}

// unusable reports a reachable member that cannot take over, because its disk or log has an error, or its disk cannot
// be opened.
func (x *finder) unusable(member string) {
	if slices.ContainsFunc(x.findings, func(f Finding) bool { return f.Name == "replica-unusable" && f.About == member }) {
		return
	}
	r := x.res()
	switch disk, replay := r.ActualPath(member, "disk-error"), r.ActualPath(member, "replay-code"); {
	case OtherDisk(x.c.Tree, x.r.Resource, member):
		x.add("replica-unusable", r.ActualPath(member, symlinktree.DiskDiffers), "member", member, "state", x.c.Diskstate(member))
	case x.c.Int(disk) != 0:
		x.add("replica-unusable", disk, "member", member, "state", x.c.Diskstate(member))
	case x.c.refusedLog(member) != "":
		x.add("replica-unusable", message.Of(r, member).Link(message.KeyRefused), "member", member, "state", "replay has refused a log: "+x.c.refusedLog(member))
	case symlinktree.LeadingInt(x.c.Value(replay)) < 0:
		x.add("replica-unusable", replay, "member", member, "state", x.c.Diskstate(member))
	case x.c.On(r.TodoPath(member, symlinktree.SwitchAttach)) && !x.c.On(r.ActualPath(member, "is-attached")) && x.longUnattached(member):
		x.add("replica-unusable", r.ActualPath(member, "is-attached"), "member", member, "state", x.c.Diskstate(member)+AttachError(x.c.Tree, r, member))
	}
}
