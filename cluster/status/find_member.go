package status

import (
	"fmt"
	"slices"

	"mars/cluster/internal/state/message"
	"mars/internal/format/schema"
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
				x.add("unconfirmed", schema.Unconfirmed.Of(x.res(), m.Host).Path, "member", m.Host, "memberdisk", x.c.joinWords(m.Host))
			}
			continue
		}
		if x.r.Role == "Primary" && !x.r.Emergency && BehindHole(x.c.Tree, x.r.Resource, m.Host) != "" {
			x.add("replica-before-gap", schema.Replay.Of(x.res(), m.Host).Path, "member", m.Host)
		}
		if x.secretDiffers(m.Host) || x.reported[m.Host] {
			continue
		}
		if m.Host == x.c.Designated() {
			x.oneWayConnection(m)
			if m.State != nil && !x.olderReleaseOn(m.Host) {
				x.otherVolumesOn(m.Host)
			}
			continue
		}
		if m.Stopped {
			x.add("replica-stopped", schema.Alive.Of(m.Host).Path, "member", m.Host)
			continue
		}
		if x.silentMember(m.Host, "replica-unheard", "replica-silent") {
			continue
		}
		x.oneWayConnection(m)
		if x.olderReleaseOn(m.Host) || x.otherVolumesOn(m.Host) {
			continue
		}
		x.unusable(m.Host)
		x.volumeDisks(m.Host)
		x.spaceLow(m)
		if x.syncing(m.Host) && x.c.Lacking(m.Host) == nil { // otherwise it can take over, so its lag counts
			continue
		}
		late := Info
		if m.Lag != nil {
			late = limits.Lag.Rising(*m.Lag - x.c.replayDelay(m.Host))
		}
		if f := x.protectionHoldsOn(m.Host); f != nil {
			f.worse(late)
		} else if f := x.paused(m.Host); f != nil {
			f.worse(late)
		} else if late > Info && !diverged(x.c.history(), m.Host, x.c.Designated()) { // the split brain is the cause
			x.behind(m).worse(late)
		}
	}
}

// syncing reports the full sync of a reachable member, with the findings that this member has itself.
func (x *finder) syncing(member string) bool {
	if x.c.SyncRest(member) == 0 || !x.c.is(schema.Attach, member) {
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
	add := func(name string, by schema.Flag, left int64) *Finding {
		f := x.add(name, by.Of(x.res(), m).Path, "host", m, "member", m, "left", HumanNumber(float64(left)))
		f.State = "" // the state words belong to the host of the report
		return f
	}
	switch a := x.c.Amounts(m); {
	case x.c.isOff(schema.Attach, m):
		return add("detached", schema.Attach, 0)
	case x.c.isOff(schema.Connect, m):
		f := x.fetchPaused(m, HumanNumber(float64(a.FetchRest())))
		f.State = ""
		return f
	case x.c.isOff(schema.AllowReplay, m):
		return add("replay-paused", schema.AllowReplay, a.ReplayRest())
	}
	return nil
}

// behind reports a member whose disk is old. Writes in its log are not lost.
func (x *finder) behind(m ReplicaReport) *Finding {
	link, age := schema.Replay.Of(x.res(), m.Host).Path, HumanSeconds(*m.Lag)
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
	link := schema.SpaceLevel.Of(m.Host)
	if level := link.Get(x.c.Tree); level >= fetchStopLevel && x.c.Alive(m.Host) {
		x.add("replica-full", link.Path, "member", m.Host, "level", fmt.Sprint(level))
	}
}

// unusable reports a reachable member that cannot take over, because its disk or log has an error, or its disk cannot
// be opened.
func (x *finder) unusable(member string) {
	if slices.ContainsFunc(x.findings, func(f Finding) bool { return f.Name == "replica-unusable" && f.About == member }) {
		return
	}
	r := x.res()
	switch disk := schema.DiskError.Of(r, member); {
	case OtherDisk(x.c.Tree, x.r.Resource, member):
		x.add("replica-unusable", schema.DiskDiffers.Of(r, member).Path, "member", member, "state", x.c.Diskstate(member))
	case disk.Get(x.c.Tree) != 0:
		x.add("replica-unusable", disk.Path, "member", member, "state", x.c.Diskstate(member))
	case x.c.refusedLog(member) != "":
		x.add("replica-unusable", message.Of(r, member).Link(message.KeyRefused), "member", member,
			"state", "replay has refused a log: "+x.c.refusedLog(member))
	case schema.ReplayCode.Of(x.c.Resource(), member).Get(x.c.Tree).Code < 0:
		x.add("replica-unusable", schema.ReplayCode.Of(r, member).Path, "member", member, "state", x.c.Diskstate(member))
	case x.c.is(schema.Attach, member) && !x.c.is(schema.IsAttached, member) && x.longUnattached(member):
		x.add("replica-unusable", schema.IsAttached.Of(r, member).Path, "member", member,
			"state", x.c.Diskstate(member)+AttachError(x.c.Tree, r, member))
	}
}
