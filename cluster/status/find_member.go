package status

import (
	"fmt"
	"slices"
	"strings"

	"mars/cluster/model/member"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// replicas reports problems of the other members that prevent their promotion.
func (x *finder) replicas() {
	limits := x.ResourceLimits()
	for _, m := range x.r.Replicas {
		if x.replicaStanding(m) {
			continue
		}
		if x.replicaContact(m) {
			continue
		}
		if x.replicaStorage(m) {
			continue
		}
		x.replicaLag(m, limits)
	}
	for i, f := range x.Findings {
		if strings.Contains(f.Effect, logsKept) && schema.GivenUp(x.Tree, x.Res, f.About) {
			x.Findings[i].Effect = strings.Replace(f.Effect, logsKept, "", 1)
		}
	}
}

// replicaStanding reports a member whose tree, membership or secret is not usable, or that stands before a gap. It
// returns true if further findings about the member would mislead.
func (x *finder) replicaStanding(m ReplicaReport) bool {
	if x.unwritableMember(m.Host) {
		return true
	}
	if m.Unconfirmed {
		if m.Host != x.Designated() { // primary-replaced covers that one
			x.addUnconfirmed(m.Host)
		}
		return true
	}
	if x.r.Role == "Primary" && !x.r.Emergency && BehindHole(x.Tree, x.r.Resource, m.Host) != "" {
		x.Add(CondReplicaBeforeGap, schema.Replay.Of(x.Res, m.Host).Path, "member", m.Host)
	}
	return x.explainSilence(m.Host)
}

// replicaContact reports problems of the contact with a member. It returns true unless that is a secondary that
// answers.
func (x *finder) replicaContact(m ReplicaReport) bool {
	if m.Host == x.Designated() {
		x.oneWayConnection(m)
		if m.State != nil {
			findOtherVolumes(x, m.Host)
		}
		return true
	}
	if m.Stopped {
		x.Add(CondReplicaStopped, schema.Alive.Of(m.Host).Path, "member", m.Host)
		return true
	}
	if x.silentMember(m.Host, CondReplicaUnheard, CondReplicaSilent) {
		return true
	}
	x.oneWayConnection(m)
	return false
}

// replicaStorage reports problems of the volumes, the disks and the space of a secondary. It returns true if its lag
// does not count.
func (x *finder) replicaStorage(m ReplicaReport) bool {
	if slices.ContainsFunc(x.Findings, func(f Finding) bool { return f.Is(condJoinUnfinished) && f.About == m.Host }) {
		return true // its switches and its position are incomplete
	}
	if findOtherVolumes(x, m.Host) {
		return true
	}
	x.unusable(m.Host)
	findVolumeDisks(x, m.Host, x.severalVolumes(m.Host))
	x.spaceLow(m)
	syncs := x.syncing(m.Host)
	return syncs && x.Lacking(m.Host) == nil // otherwise it can be promoted
}

// replicaLag reports a secondary that is held back or behind.
func (x *finder) replicaLag(m ReplicaReport, limits *Limits) {
	late := Info
	if m.Lag != nil {
		late = limits.Lag.Rising(*m.Lag - x.intendedDelay(m.Host))
	}
	if f := findProtection(x, m.Host); f != nil {
		f.Worse(late)
	} else if f := x.paused(m.Host); f != nil {
		f.Worse(late)
	} else if late > Info && !x.isLagExplained(m.Host) {
		x.behind(m).Worse(late)
	}
}

// isLagExplained reports whether another finding has the cause of a member's lag: a split brain, or a gap.
func (x *finder) isLagExplained(member string) bool {
	reportsGap := x.r.Role == "Primary" || x.r.BehindHole != nil
	return diverged(x.history(), member, x.Designated()) || (reportsGap && x.BehindHole(member) != "")
}

// logsKept is the part of an effect that does not hold for a copy for which the members keep no more logs.
const logsKept = ", and logs are kept for it"

// syncing reports the resync of a reachable member, with the findings that this member has itself.
func (x *finder) syncing(node string) bool {
	if x.SyncRest(node) == 0 || !x.is(schema.Attach, node) {
		return false
	}
	if member.SyncPauses(x.Tree, x.Res, node) {
		return true // findAbsence reports it
	}
	if p := x.Designated(); p != "" && p != x.Host {
		if reported := x.secretDiffers(p); reported {
			return true
		}
	}
	y := x.finderFor(node)
	y.sync()
	if len(y.Findings) > 0 && y.Findings[0].in(aboutSource) {
		y.Findings = y.Findings[1:] // the findings about the primary cover it
	}
	x.adopt(y.Findings, Warning)
	return true
}

// paused reports a reachable member on which a switch is off that it needs, with the conditions that this member finds
// itself.
func (x *finder) paused(m string) *Finding {
	add := func(condition *Condition, by schema.Flag, left int64) *Finding {
		f := x.Add(condition, by.Of(x.Res, m).Path, "host", m, "member", m, "left", wording.Bytes(left))
		f.State = "" // the state words belong to the host of the report
		return f
	}
	switch a := x.Amounts(m); {
	case x.isOff(schema.Attach, m):
		return add(condDetached, schema.Attach, 0)
	case x.isOff(schema.Connect, m):
		f := x.fetchPaused(m, a.FetchRest())
		f.State = ""
		return f
	case x.isOff(schema.AllowReplay, m):
		return add(condReplayPaused, schema.AllowReplay, a.ReplayRest())
	}
	return nil
}

// behind reports a member whose disk is old. Writes in its log are not lost.
func (x *finder) behind(m ReplicaReport) *Finding {
	link, age := schema.Replay.Of(x.Res, m.Host).Path, wording.AgeText(*m.Lag)
	lacks, log := x.missingLogAge(m.Host, x.Amounts(m.Host).FetchRest())
	if lacks {
		return x.Add(CondReplicaBehind, link, "member", m.Host, "age", age)
	}
	return x.Add(CondReplicaNotReplayed, link, "member", m.Host, "age", age, "log", log)
}

// fetchStopLevel is the level of actual-H/emergency at which secondaries stop fetching.
const fetchStopLevel = 3

// spaceLow reports a reachable member that has no space for new logs.
func (x *finder) spaceLow(m ReplicaReport) {
	link := schema.SpaceLevel.Of(m.Host)
	if level := link.Get(x.Tree); level >= fetchStopLevel && x.Alive(m.Host) {
		x.Add(condReplicaFull, link.Path, "member", m.Host, "level", fmt.Sprint(level))
	}
}

// unusable reports a reachable member that cannot be promoted, because its disk or log has an error, or its disk cannot
// be opened.
func (x *finder) unusable(host string) {
	if slices.ContainsFunc(x.Findings, func(f Finding) bool { return f.Is(condReplicaUnusable) && f.About == host }) {
		return
	}
	r := x.Res
	state := x.Member(host)
	switch disk := schema.DiskError.Of(r, host); {
	case state.Has(member.OtherDisk):
		x.Add(condReplicaUnusable, schema.DiskDiffers.Of(r, host).Path, "member", host, "state", x.Diskstate(host))
	case state.Has(member.DiskFails):
		x.Add(condReplicaUnusable, disk.Path, "member", host, "state", x.Diskstate(host))
	case state.Has(member.LogRefused):
		x.Add(condReplicaUnusable, message.Of(r, host).Link(message.KeyRefused), "member", host,
			"state", "replay has refused a log ("+x.refusedLog(host)+")")
	case state.Has(member.ReplayStopped):
		x.Add(condReplicaUnusable, schema.ReplayCode.Of(r, host).Path, "member", host, "state", x.Diskstate(host))
	case x.is(schema.Attach, host) && !x.is(schema.IsAttached, host) && x.longUnattached(host):
		x.Add(condReplicaUnusable, schema.IsAttached.Of(r, host).Path, "member", host,
			"state", x.Diskstate(host)+AttachError(x.Tree, r, host))
	}
}
