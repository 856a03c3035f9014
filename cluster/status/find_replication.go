package status

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"mars/cluster/model/member"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// replication reports what prevents a secondary from copying and replaying the logs of its primary.
func (x *finder) replication() {
	x.hasReplication = true
	r, first := x.r, len(x.Findings)
	x.sync()
	x.fetch()
	x.replay()
	if r.Sync.Rest > 0 || r.Consistent || x.isDesignated() || schema.Rewinding.Of(x.Res, r.Host).Exists(x.Tree) {
		return
	}
	if x.Lacking(r.Host) != nil {
		addSync(x, CondSyncRunning, schema.SyncPos.Of(x.Res, r.Host).Path, "progress", ": replay has to catch up with the latest writes")
		return
	}
	for i := range x.Findings[first:] { // what delays replay is also the cause of the inconsistency
		if f := &x.Findings[first+i]; f.Severity > Info {
			f.Worse(Critical)
		}
	}
	f := x.Add(CondNotConsistent, schema.SyncPos.Of(x.Res, x.Host).Path)
	if delay := x.replayDelay(r.Host); delay > 0 {
		f.Effect += fmt.Sprintf(". Its replay is delayed by %s; marsadm set-replay-delay %s 0 removes the delay", wording.SpanText(delay), r.Resource)
	}
}

func (x *finder) sync() {
	r := x.r
	if r.Sync.Rest == 0 || r.Role == "Primary" || x.awaitsVolumeDisk() {
		return
	}
	if stopped := x.sourceDiskFaulty(); stopped {
		return
	}
	left := wording.Bytes(r.Sync.Rest)
	switch {
	case !r.Wanted.Sync:
		addSync(x, condSyncPaused, schema.AllowSync.Of(x.Res, x.Host).Path, "left", left,
			"done", fmt.Sprintf("%.0f %%", math.Floor(100*r.Sync.Progress())))
	case r.Active.Sync:
		addSync(x, CondSyncRunning, schema.SyncStatus.Of(x.Res, x.Host).Path, "left", left,
			"remaining", remaining(r.Sync), "progress", ", "+left+" left"+remaining(r.Sync))
	default:
		x.syncWaiting(left)
	}
}

// advisePrimaryFirst postpones the actions that verify, or begin or resume a sync, because marsadm refuses them without
// a primary.
func (x *finder) advisePrimaryFirst() {
	if x.Designated() != "" {
		return
	}
	res := " " + string(x.Res)
	last := schema.LastPrimary.Of(x.Res).Get(x.Tree)
	for i := range x.Findings {
		f := &x.Findings[i]
		attachesForSync := f.Action == "marsadm up"+res && f.Is(condDetached) && x.SyncRest(f.On) > 0
		resumes := f.Action == "marsadm resume-sync"+res || attachesForSync
		verifies := isAboutVerify(f.Name)
		invalidates := f.Action == "marsadm invalidate"+res && !x.Split().Found
		if !resumes && !verifies && !invalidates {
			continue
		}
		work := "resync"
		source := last
		unfit := f.On
		if verifies {
			work, unfit = "scrub", ""
		}
		if last == unfit || !slices.Contains(x.Members, last) {
			source = x.HealthyCopy(unfit)
		}
		if source == "" {
			continue
		}
		f.Effect += fmt.Sprintf(". A %s needs a primary. Afterwards run on %s: %s", work, f.On, f.Action)
		f.Action = "marsadm primary" + res
		f.On = source
		if x.isOff(schema.Attach, source) {
			f.Action = "marsadm up" + res + "; " + f.Action
		}
	}
}

func (x *finder) syncWaiting(left string) {
	p := x.Designated()
	l := x.checkConnection(x.Host, p)
	if x.secretDiffers(p) {
		x.Findings[len(x.Findings)-1].Worse(Critical)
		return
	}
	if k := x.Contact(p); l.reason == "" && p != "" && !k.Within(x.silenceLimit()) {
		l.reason = ": the primary " + p + " is unreachable"
		if k.Heard {
			l.reason = ": the primary " + p + " has been unreachable for " + wording.AgeText(k.Silence.Seconds())
		}
	}
	begun := x.Stamp(schema.AllowSync.Of(x.Res, x.Host).Path)
	if x.r.Sync.Pos == 0 {
		begun = max(begun, x.Stamp(schema.SyncStatus.Of(x.Res, x.Host).Path), x.Stamp(schema.Disk.Of(x.Res, x.Host).Path))
	}
	if l.reason != "" {
		x.reported[p] = true
	} else if x.Age(begun) <= FreshAge {
		addSync(x, CondSyncStarting, schema.SyncStatus.Of(x.Res, x.Host).Path, "left", left, "progress", ", "+left+" left")
		return
	} else {
		m := x.Message(message.KeySyncStart, message.KeySyncStalled)
		l.command = "journalctl -u marsd -n 20"
		l.commandHost = x.Host
		l.hint = ". Look in the journal for an error about the resync"
		l.reason = quote(m)
		back, oneWay := x.cannotCallBack(p, x.Host)
		switch {
		case m.Reason.Code == message.Queued:
			addSync(x, CondSyncQueued, x.Source().Link(message.KeySyncStart), "left", left,
				"progress", " when its turn has come, "+left+" left")
			return
		case l.reason == "" && oneWay: // so the primary may not know this member
			l = back
			l.reason = ", because " + p + " cannot connect to " + x.Host + back.reason
			x.reported[p] = true
		case l.reason == "":
			l.command = "marsadm get-global-sync-limit-value"
			l.hint = ". The action shows how many resources may sync at once"
			l.reason = ": it waits for its turn (sync-limit), or for " + wording.List([]string{p})
		}
	}
	addSync(x, condSyncWaiting, schema.IsSyncing.Of(x.Res, x.Host).Path, "left", left, "reason", l.reason,
		"hint", l.hint, "command", l.command, "at", l.commandHost)
}

func (x *finder) fetch() {
	r := x.r
	if x.isDesignated() {
		return
	}
	left := wording.Bytes(r.Fetch.Rest)
	if !r.Wanted.Fetch {
		x.fetchPaused(r.Host, r.Fetch.Rest)
		x.primarySilent()
		return
	}
	silent := x.primarySilent()
	switch {
	case silent:
	case r.Fetch.Rest > 0 && !r.Active.Fetch && !x.awaitsRelay():
		x.fetchStalled(left)
	case r.Fetch.Rest > 0:
		x.Add(condFetchRunning, schema.IsCopying.Of(x.Res, x.Host).Path, "left", left, "remaining", x.logRemaining(bottleneckFetch, r.Fetch))
	}
}

// awaitsRelay reports whether the host has a working relay. It waits until that has begun each new log.
func (x *finder) awaitsRelay() bool {
	hasRelay := schema.Relay.Of(x.Res, x.Host).Exists(x.Tree)
	return hasRelay && x.Message(message.KeyFetch, message.KeyFetchStalled).Text == ""
}

// fetchPaused reports a member on which fetch is off. While the primary is unreachable, that is a step of a failover,
// so the advice is not resume-fetch.
func (x *finder) fetchPaused(host string, rest int64) *Finding {
	var unfetched string
	if rest > 0 {
		unfetched = ", which lacks at least " + wording.Bytes(rest) + " of log"
	}
	p, link := x.Designated(), schema.Connect.Of(x.Res, host).Path
	k := x.Contact(p)
	primaryIsLost := p != "" && k.Heard && x.Silent(p)
	if primaryIsLost {
		primaryIsLost = !x.secretDiffers(p)
	}
	if !primaryIsLost || x.successor(p, member.Paused) != host {
		return x.Add(condFetchPaused, link, "host", host, "member", host, "unfetched", unfetched)
	}
	l := x.checkConnection(x.Node, p)
	x.reported[p] = true
	return x.Add(condFetchPausedSilent, link, "host", host, "member", host, "unfetched", unfetched,
		"age", wording.AgeText(k.Silence.Seconds()), "hint", l.hint, "command", l.command, "at", l.commandHost).
		Worse(x.ResourceLimits().Silent.Rising(k.Silence.Seconds()))
}

func (x *finder) fetchStalled(left string) {
	p := x.Designated()
	l := x.checkConnection(x.Host, p)
	m := x.Message(message.KeyFetch, message.KeyFetchStalled)
	full := false
	switch code := m.Reason.Code; {
	case l.reason != "":
		x.reported[p] = true
	case code == message.EmergencyLimit:
		l.hint = ""
		l.command = "marsadm set-emergency-limit " + x.r.Resource + " 0"
		l.commandHost = x.Host
	case code == message.NoSpace, schema.SpaceLevel.Of(x.Host).Get(x.Tree) >= fetchStopLevel:
		// On a full file system, marsd may fail to write the message, or the message reports the failed fetch.
		full = true
		l.hint, l.command, l.commandHost = x.spaceUse(x.Host)
	case code == message.TimedOut:
		l.hint = timeoutHint(p)
		l.command = fullSizePing(l.command)
	case m.Text == "":
		l.hint = ". Watch whether fetching starts and the backlog shrinks"
		l.command = "marsadm view --watch " + x.r.Resource
		l.commandHost = x.Host
	default:
		l.hint = ". Look in the journal for an error in fetching the log"
		l.command = "journalctl -u marsd -n 20"
		l.commandHost = x.Host
	}
	l.reason = cmp.Or(l.reason, quote(m))
	x.Add(condFetchStalled, schema.IsCopying.Of(x.Res, x.Host).Path, "left", left, "reason", l.reason,
		"hint", l.hint, "command", l.command, "at", l.commandHost).logSpaceFull = full
}

func (x *finder) replay() {
	r := x.r
	if x.isDesignated() {
		return
	}
	left := wording.Bytes(r.Replay.Rest)
	switch {
	case !r.Wanted.Replay:
		x.Add(condReplayPaused, schema.AllowReplay.Of(x.Res, x.Host).Path, "left", left)
	case r.Replay.Rest > 0 && !r.Active.Replay:
		x.Add(condReplayStalled, schema.IsReplaying.Of(x.Res, x.Host).Path, "left", left)
	case r.Replay.Rest > 0:
		progress := x.logRemaining(bottleneckReplay, r.Replay)
		if delay := x.replayDelay(r.Host); delay > 0 {
			progress = ", and stays " + wording.SpanText(delay) + " behind on purpose (marsadm set-replay-delay)"
		}
		x.Add(condReplayRunning, schema.Replay.Of(x.Res, x.Host).Path, "left", left,
			"remaining", cmp.Or(quote(x.Message("inf-disk-held")), progress))
	}
}

// amounts reports a secondary that is too far behind. One before a gap has a condition that tells more.
func (x *finder) amounts() {
	if x.r.Role != "Secondary" || x.r.BehindHole != nil {
		return
	}
	limits, link := x.ResourceLimits(), schema.Replay.Of(x.Res, x.Host).Path
	if s := limits.Lag.Rising(x.r.BehindSeconds() - x.intendedDelay(x.Host)); s > Info {
		if lacks, log := x.missingLogAge(x.Host, x.r.Fetch.Rest); lacks {
			x.Add(CondBehind, link, "age", wording.AgeText(x.r.BehindSeconds())).Worse(s)
		} else {
			x.Add(CondNotReplayed, link, "age", wording.AgeText(x.r.BehindSeconds()), "log", log).Worse(s)
		}
	}
	rest := float64(x.r.Fetch.Rest + x.r.Replay.Rest)
	if s := limits.Rest.Rising(rest); s > Info {
		x.Add(CondBacklog, link, "left", wording.HumanNumber(rest)).Worse(s)
	}
}

// missingLogAge describes how much of the log host lacks. rest is the number of known bytes that it lacks. lacks: a
// failover would lose more than the writes that are always in transit.
func (x *finder) missingLogAge(host string, rest int64) (lacks bool, text string) {
	if x.BehindHole(host) != "" {
		return true, ""
	}
	if rest == 0 {
		return false, "complete"
	}
	age, known := x.Lag(host, "fetch")
	if !known || x.ResourceLimits().Lag.Rising(age) > Info {
		return true, ""
	}
	return false, "complete except for the last " + wording.AgeText(age)
}

// replayDelay returns how many seconds host has to stay behind (set-replay-delay).
func (c *Context) replayDelay(host string) float64 {
	return float64(schema.ReplayDelay.Of(c.Resource(), host).Get(c.Tree))
}

// maxBatchDelay is how many seconds a batch of writes takes to fill and to be written back, until its link has arrived.
const maxBatchDelay = 4

// batchDelay returns by how many seconds the position of host can trail because it batches; 0 if it does not.
func (c *Context) batchDelay(host string) float64 {
	if c.is(schema.Batching, host) && c.Alive(host) {
		return maxBatchDelay
	}
	return 0
}

// intendedDelay returns by how many seconds the disk of host can be behind without a lag.
func (c *Context) intendedDelay(host string) float64 { return c.replayDelay(host) + c.batchDelay(host) }

// BehindSeconds returns how many seconds the disk is behind the primary; 0 if it lacks no known writes.
func (r *Report) BehindSeconds() float64 {
	lacksWrites := r.Fetch.Rest+r.Replay.Rest > 0 || r.BehindHole != nil
	if lacksWrites && r.Replay.Lag != nil {
		return *r.Replay.Lag
	}
	return 0
}

// awaitsVolumeDisk reports whether the resync has reached a volume without a usable disk. FindDisks reports that.
func (x *finder) awaitsVolumeDisk() bool {
	synced, _ := x.syncAddresses(x.Host)
	return slices.ContainsFunc(x.r.Volumes, func(v VolumeReport) bool {
		at, _ := layout(x.Context).Find(v.Name)
		return (v.Disk == "" || v.Problem != "") && synced >= at.Start
	})
}
