package status

import (
	"cmp"
	"fmt"
	"math"

	"mars/cluster/internal/state/message"
	"mars/internal/format/schema"
)

// replication reports what prevents a secondary from copying and replaying the logs of its primary.
func (x *finder) replication() {
	r, first := x.r, len(x.findings)
	x.sync()
	x.fetch()
	x.replay()
	if r.Sync.Rest > 0 || r.Consistent || x.isDesignated() || schema.Rewinding.Of(x.res(), r.Host).Exists(x.c.Tree) {
		return
	}
	if x.c.Lacking(r.Host) != nil {
		x.addSync("sync-running", schema.SyncPos.Of(x.res(), r.Host).Path, "progress", ": replay has to pass the end of the sync")
		return
	}
	for i := range x.findings[first:] { // what delays replay is also the cause of the inconsistency
		if f := &x.findings[first+i]; f.Severity > Info {
			f.worse(Critical)
		}
	}
	f := x.add("not-consistent", schema.SyncPos.Of(x.res(), x.r.Host).Path)
	if delay := x.c.replayDelay(r.Host); delay > 0 {
		f.Effect += fmt.Sprintf(". Its replay is delayed by %s; marsadm set-replay-delay %s 0 ends that", SpanText(delay), r.Resource)
	}
}

func (x *finder) sync() {
	r := x.r
	if r.Sync.Rest == 0 || r.Role == "Primary" || x.awaitsVolumeDisk() || x.sourceDiskFaulty() {
		return
	}
	left := HumanNumber(float64(r.Sync.Rest))
	switch {
	case !r.Wanted.Sync:
		x.addSync("sync-paused", schema.AllowSync.Of(x.res(), x.r.Host).Path, "left", left,
			"done", fmt.Sprintf("%.0f %%", math.Floor(100*r.Sync.Progress())))
	case r.Active.Sync:
		x.addSync("sync-running", schema.SyncStatus.Of(x.res(), x.r.Host).Path, "left", left,
			"remaining", remaining(r.Sync), "progress", ", "+left+" left"+remaining(r.Sync))
	default:
		x.syncWaiting(left)
	}
}

func (x *finder) syncWaiting(left string) {
	p := x.c.Designated()
	l := x.c.checkConnection(x.r.Host, p)
	if x.secretDiffers(p) {
		x.findings[len(x.findings)-1].worse(Critical)
		return
	}
	if k := x.c.Contact(p); l.reason == "" && p != "" && !k.Within(x.c.silenceLimit()) {
		l.reason = ": no contact with the primary " + p
		if k.Heard {
			l.reason += " for " + HumanSeconds(k.Silence.Seconds())
		}
	}
	begun := x.c.stamp(schema.AllowSync.Of(x.res(), x.r.Host).Path)
	if r := x.r; r.Sync.Pos == 0 {
		begun = max(begun, x.c.stamp(schema.SyncStatus.Of(x.res(), x.r.Host).Path), x.c.stamp(schema.Disk.Of(x.res(), x.r.Host).Path))
	}
	if l.reason != "" {
		x.reported[p] = true
	} else if x.c.Age(begun) <= FreshAge {
		x.addSync("sync-starting", schema.SyncStatus.Of(x.res(), x.r.Host).Path, "left", left, "progress", ", "+left+" left")
		return
	} else {
		m := x.message(message.KeySyncStart, "wrn-sync-stalled")
		l.command, l.commandHost, l.hint, l.reason = "journalctl -u marsd -n 20", x.r.Host, "", quote(m)
		switch {
		case m.Reason.Code == message.Queued:
			x.addSync("sync-queued", x.source().Link(message.KeySyncStart), "left", left,
				"progress", " when its turn has come, "+left+" left")
			return
		case l.reason == "":
			l.command, l.reason = "marsadm get-global-sync-limit-value", ": for its turn (sync-limit), or for "+words([]string{p})
		}
	}
	x.addSync("sync-waiting", schema.IsSyncing.Of(x.res(), x.r.Host).Path, "left", left, "reason", l.reason,
		"hint", l.hint, "command", l.command, "at", l.commandHost)
}

func (x *finder) fetch() {
	r := x.r
	if x.isDesignated() {
		return
	}
	left := HumanNumber(float64(r.Fetch.Rest))
	if !r.Wanted.Fetch {
		x.fetchPaused(r.Host, left)
		x.primarySilent()
		return
	}
	silent := x.primarySilent()
	switch {
	case silent:
	case r.Fetch.Rest > 0 && !r.Active.Fetch:
		x.fetchStalled(left)
	case r.Fetch.Rest > 0:
		x.add("fetch-running", schema.IsCopying.Of(x.res(), x.r.Host).Path, "left", left, "remaining", remaining(r.Fetch))
	}
}

// fetchPaused reports a member on which fetch is off. While the primary is silent, that is a step of a failover, so the
// advice is not resume-fetch.
func (x *finder) fetchPaused(host, left string) *Finding {
	p, link := x.c.Designated(), schema.Connect.Of(x.res(), host).Path
	k := x.c.Contact(p)
	if p == "" || !k.Heard || k.Within(x.c.silenceLimit()) || x.secretDiffers(p) || x.successor(p) != host {
		return x.add("fetch-paused", link, "host", host, "member", host, "left", left)
	}
	l := x.c.checkConnection(x.c.Node, p)
	x.reported[p] = true
	return x.add("fetch-paused-silent", link, "host", host, "member", host, "left", left,
		"age", HumanSeconds(k.Silence.Seconds()), "hint", l.hint, "command", l.command, "at", l.commandHost).
		worse(x.c.limits().Silent.Rising(k.Silence.Seconds()))
}

func (x *finder) fetchStalled(left string) {
	p := x.c.Designated()
	l, m, full := x.c.checkConnection(x.r.Host, p), x.message(message.KeyFetch, message.KeyFetchStalled), false
	switch code := m.Reason.Code; {
	case l.reason != "":
		x.reported[p] = true
	case code == message.EmergencyLimit:
		l.hint, l.command, l.commandHost = "", "marsadm set-emergency-limit "+x.r.Resource+" 0", x.r.Host
	case code == message.NoSpace, m.Text == "" && schema.SpaceLevel.Of(x.r.Host).Get(x.c.Tree) >= fetchStopLevel: // the message may not have been written
		full = true
		l.hint, l.command, l.commandHost = x.c.spaceUse(x.r.Host)
	case code == message.TimedOut:
		l.hint, l.command = mtuHint, fullSizePing(l.command)
	case m.Text == "":
		l.hint, l.command, l.commandHost = "", "marsadm view --watch "+x.r.Resource, x.r.Host
	default:
		l.hint, l.command, l.commandHost = "", "journalctl -u marsd -n 20", x.r.Host
	}
	if l.reason == "" {
		l.reason = quote(m)
	}
	x.add("fetch-stalled", schema.IsCopying.Of(x.res(), x.r.Host).Path, "left", left, "reason", l.reason,
		"hint", l.hint, "command", l.command, "at", l.commandHost).logSpaceFull = full
}

func (x *finder) replay() {
	r := x.r
	if x.isDesignated() {
		return
	}
	left := HumanNumber(float64(r.Replay.Rest))
	switch {
	case !r.Wanted.Replay:
		x.add("replay-paused", schema.AllowReplay.Of(x.res(), x.r.Host).Path, "left", left)
	case r.Replay.Rest > 0 && !r.Active.Replay:
		x.add("replay-stalled", schema.IsReplaying.Of(x.res(), x.r.Host).Path, "left", left)
	case r.Replay.Rest > 0:
		progress := remaining(r.Replay)
		if delay := x.c.replayDelay(r.Host); delay > 0 {
			progress = ", and stays " + SpanText(delay) + " behind on purpose (marsadm set-replay-delay)"
		}
		x.add("replay-running", schema.Replay.Of(x.res(), x.r.Host).Path, "left", left,
			"remaining", cmp.Or(quote(x.message("inf-disk-held")), progress))
	}
}

// amounts reports a secondary that is too far behind.
func (x *finder) amounts() {
	if x.r.Role != "Secondary" {
		return
	}
	limits, link := x.c.limits(), schema.Replay.Of(x.res(), x.r.Host).Path
	if s := limits.Lag.Rising(x.r.BehindSeconds() - x.c.replayDelay(x.r.Host)); s > Info {
		if lacks, log := x.missingLogAge(x.r.Host, x.r.Fetch.Rest); lacks {
			x.add("behind", link, "age", HumanSeconds(x.r.BehindSeconds())).worse(s)
		} else {
			x.add("not-replayed", link, "age", HumanSeconds(x.r.BehindSeconds()), "log", log).worse(s)
		}
	}
	rest := float64(x.r.Fetch.Rest + x.r.Replay.Rest)
	if s := limits.Rest.Rising(rest); s > Info {
		x.add("backlog", link, "left", HumanNumber(rest)).worse(s)
	}
}

// missingLogAge describes how much of the log host lacks. rest is the number of known bytes that it lacks. lacks: a
// failover would lose more than the writes that are always in transit.
func (x *finder) missingLogAge(host string, rest int64) (lacks bool, text string) {
	if rest == 0 {
		return false, "complete"
	}
	age, known := x.c.Lag(host, "fetch")
	if !known || x.c.limits().Lag.Rising(age) > Info {
		return true, ""
	}
	return false, "complete but for the last " + HumanSeconds(age)
}

// replayDelay returns how many seconds host has to stay behind (set-replay-delay).
func (c *Context) replayDelay(host string) float64 {
	return float64(schema.ReplayDelay.Of(c.Resource(), host).Get(c.Tree))
}

// BehindSeconds returns how many seconds the disk is behind the primary; 0 if it lacks no known writes.
func (r *Report) BehindSeconds() float64 {
	if r.Fetch.Rest+r.Replay.Rest > 0 && r.Replay.Lag != nil {
		return *r.Replay.Lag
	}
	return 0
}
