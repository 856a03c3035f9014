package status

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"mars/cluster/model/history"
	"mars/cluster/model/message"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

func (x *finder) historyUnknown() {
	if why := x.r.Unknown; why != nil {
		x.Add(condHistoryUnknown, "", "reason", *why)
	}
}

// beforeGap reports a replica before a gap: its disk is consistent, but the next writes are in no log.
func (x *finder) beforeGap() bool {
	if x.r.BehindHole == nil {
		return false
	}
	w := *x.r.BehindHole
	if x.is(schema.HasEmergency, w) {
		return x.emergencyOn(w)
	}
	x.Add(CondBeforeGap, schema.Replay.Of(x.Res, x.Host).Path, "behind", x.Host, "writer", w, "position", x.r.Log.Position)
	return true
}

func (x *finder) emergency() bool {
	if slices.ContainsFunc(x.Findings, func(f Finding) bool { return f.Is(CondEmergency) }) {
		return true
	}
	p := cmp.Or(x.Designated(), x.Host)
	if !x.is(schema.HasEmergency, p) {
		return false
	}
	return x.emergencyOn(p)
}

// logStopLevel is the level of actual-H/emergency at which primaries go into emergency mode.
const logStopLevel = 4

// EmergencyMessage returns the message that marsd of host publishes in emergency mode.
func EmergencyMessage(res, host, cause string) string {
	return res + " on " + host + " goes on without a log: " + cause +
		"; secondaries stay at an old state until emergency mode has ended and they have resynced; " +
		"if auto-resync is off, resync each of them: marsadm invalidate " + res
}

// emergencyOn reports why host is in emergency mode, and how to end it.
func (x *finder) emergencyOn(host string) bool {
	reason := message.Of(x.Res, host).Get(x.Tree, message.KeyEmergency).Reason
	cause := reason.Arg(message.Cause)
	use := ""
	command := "marsadm why " + x.r.Resource
	at := host
	full := false
	limit := schema.EmergencyLimit.Of(x.Res, host).Get(x.Tree)
	level := schema.SpaceLevel.Of(host).Get(x.Tree)
	switch {
	case level < logStopLevel && limit > 0 && (cause == "" || reason.Code == message.EmergencyLimit):
		cause = fmt.Sprintf("less than its emergency limit of %d%% of the space for logs is free", limit)
		command = "marsadm set-emergency-limit " + x.r.Resource + " 0"
	case cause != "" && level == 0: // it will end without a command
		use = ". Watch for the state EmergencyMode to end, which needs no command"
		command = "marsadm view --watch " + x.r.Resource
	default:
		cause = cmp.Or(cause, "its file system for logs is full")
		full = host == x.Host
		if host == x.Node {
			use, command, at = x.spaceUse(host)
		} else {
			use = ". The action shows what fills the file system"
		}
	}
	x.Add(CondEmergency, schema.HasEmergency.Of(x.Res, host).Path, "writer", host, "reason", cause, "use", use,
		"command", command, "at", at).logSpaceFull = full
	return true
}

// logDamage reports a log that cannot be used. The advice is the same as that of marsd.
func (x *finder) logDamage() bool {
	r := x.r
	p := x.Designated()
	lost := LostPrimary(x.Tree, x.Res)
	otherIsLost := lost != "" && lost != r.Host
	otherIsDesignated := p != r.Host && r.DesignatedPrimary != nil
	primaryLacksDisk := otherIsDesignated && (!slices.Contains(r.Members, p) || OtherDisk(x.Tree, r.Resource, p))
	if otherIsLost || primaryLacksDisk {
		return false // there is no disk to copy: another finding has the advice about the primary
	}
	switch refused := x.refusedLog(r.Host); {
	case refused != "":
		x.logRefused(refused)
	case r.Log.Damage != "":
		at, lost := OwnDamage(x.Tree, x.Res, r.Host)
		condition := condLogDamagedPrimary
		best, lacks, why := FullestCopy(x.Tree, x.Res, r.Host)
		if p := r.DesignatedPrimary; p != nil && *p != r.Host {
			condition = CondLogDamaged
		} else if best != "" && lacks == 0 && why == "" {
			condition = condLogDamagedElsewhere
		}
		x.Add(condition, schema.LogDamage.Of(x.Res, x.Host).Path, "position", at, "bytes", fmt.Sprint(lost), "best", best)
	case r.Log.ReplayCode != nil && *r.Log.ReplayCode < 0:
		x.copyDamage()
	case r.Orphan && r.BehindHole == nil && r.Split == nil && x.logLost():
		x.Add(CondLogMissing, schema.Replay.Of(x.Res, x.Host).Path, "position", r.Log.Position)
	default:
		return false
	}
	return true
}

// logLost reports whether no member has the log that replay needs next. A log that is only missing here will be
// fetched.
func (x *finder) logLost() bool {
	rep, ok := schema.Replay.Of(x.Res, x.Host).Lookup(x.Tree)
	if !ok {
		return true
	}
	return schema.Log.Of(x.Res, rep.Seq, rep.Origin).Read(x.Tree).Deleted ||
		(x.Alive(x.Designated()) && x.Message(message.KeyFetch).Reason.Code == message.NoSource)
}

// copyDamage reports that replay has failed at a damaged place in a copy of a log.
func (x *finder) copyDamage() {
	r, p := x.r, x.Designated()
	at := schema.Replay.Of(x.Res, r.Host).Get(x.Tree)
	condition := CondReplayDamaged
	where := ""
	best := ""
	l := connection{command: "marsadm view --watch " + r.Resource, commandHost: r.Host,
		hint: ". Watch for replay to continue"}
	switch number := *r.Log.ReplayCode; {
	case x.Message(message.KeyRefetch).Text != "":
		where = "The log is damaged at its source, too"
		if disk, ok := schema.Replay.Of(x.Res, p).Lookup(x.Tree); ok && disk.Log() == at.Log() {
			condition = condReplayDamagedSource // a new copy of that disk would also start before the damage
		}
	case number == -int64(syscall.ENOENT) && p != r.Host:
		condition = CondLogMissing
	case number == -int64(syscall.ENOENT):
		where = "The log is not on " + r.Host
	case number == -int64(syscall.EIO):
		where = "The log cannot be read on " + r.Host
	default:
		condition = condReplayRefetch
		x.primarySilent()
		if x.Contact(at.Origin).Within(x.silenceLimit()) {
			break
		}
		l = x.checkConnection(r.Host, at.Origin)
		l.hint = ", as soon as " + at.Origin + " is back"
		if p == r.Host {
			l.hint += ". If it stays down, discard the writes after the damage: " + forcedFailoverOf(r.Resource)
		}
	}
	switch {
	case !r.Wanted.Fetch && p != r.Host:
		condition = condReplayDamagedPaused
	case p == r.Host && condition != condReplayRefetch:
		condition = condReplayDamagedPrimary
		best = x.HealthyCopy(p)
		if best != "" && x.history().Relate(best, p).Kind == history.Ahead {
			condition = condReplayDamagedElsewhere
		}
	}
	x.Add(condition, schema.ReplayCode.Of(x.Res, x.Host).Path, "position", r.Log.Position,
		"error", ErrnoText(r.Log.ReplayText), "where", where, "best", best, "hint", l.hint, "command", l.command,
		"at", l.commandHost)
}

// OwnDamage returns the position at which host's own log is damaged, and the number of bytes of log after it; empty if
// it is not damaged.
func OwnDamage(t symlinktree.Reader, r symlinktree.Resource, host string) (at string, lost int64) {
	switch d := schema.LogDamage.Of(r, host).Read(t); d.State {
	case schema.Present:
		return d.V.At.String(), d.V.Lost
	case schema.Broken: // it still says that there is damage
		at, _, _ = strings.Cut(d.Text, ",")
		return at, 0
	}
	return "", 0
}

// broken reports broken links, with the value in force and the command that sets the link again.
func (x *finder) broken(list []BrokenReport) {
	for _, b := range list {
		value := x.valueInForce(b.Path)
		command, at := x.repairCommand(b.Path, value)
		if value != "" {
			value = ": " + strconv.Quote(value)
		}
		x.Add(CondBrokenLink, b.Path, "error", b.Error, "value", value, "command", command, "at", at)
	}
}

// valueInForce returns the value that marsd uses instead of a broken link; empty if there is none.
func (x *finder) valueInForce(path string) string {
	c := *x.Context
	c.Host = x.Host
	if text, _ := c.InForce().Tree.Get(path); symlinktree.CheckValue(path, text) == nil {
		return text
	}
	return ""
}

// repairCommand returns the command that sets a broken link again, and the host to type it on.
func (x *finder) repairCommand(path, value string) (command, at string) {
	res, host := x.Res, x.Host
	verbs := map[string]string{schema.Primary.Of(res).Path: "primary", schema.Attach.Of(res, host).Path: "attach",
		schema.Connect.Of(res, host).Path: "resume-fetch", schema.AllowReplay.Of(res, host).Path: "resume-replay",
		schema.AllowSync.Of(res, host).Path: "resume-sync"}
	if verb, ok := verbs[path]; ok {
		at = x.Host
		if verb == "primary" && len(x.r.ActualPrimaries) == 1 {
			at = x.r.ActualPrimaries[0]
		}
		return "marsadm " + verb + " " + x.r.Resource, at
	}
	if path == schema.SyncMode.Of(res).Path && value == "" { // no earlier mode is in force
		return "marsadm set-sync-mode " + x.r.Resource + " async", x.Node
	}
	if x.Root != "" {
		path = x.Root + "/" + path
	}
	return "ln -sfn " + input.ShellWord(cmp.Or(value, "VALUE")) + " " + input.ShellWord(path), x.Node
}

// refusedLog returns why replay on host has refused a log; empty if it has not.
func (c *Context) refusedLog(host string) string { return c.stateOf(host).RefusedLog() }

// logRefused reports a log that replay has refused. The disk has to be copied again, from a primary on another host.
func (x *finder) logRefused(text string) {
	link, p := x.Source().Link(message.KeyRefused), x.Designated()
	if p != "" && p != x.Host {
		x.Add(CondLogRefused, link, "text", text)
		return
	}
	best := x.replacement()
	if best == "" {
		x.Add(condLogRefusedLast, link, "text", text)
		return
	}
	res, hint := x.r.Resource, ""
	command := forcedFailoverOf(res)
	if x.r.Split == nil && isAhead(x.history(), best, x.Host) && schema.ReplayCode.Of(x.Res, x.Host).Get(x.Tree).Code < 0 {
		command = "marsadm primary " + res // it waits for the position of any other primary
	}
	if !x.reachable(best) {
		hint = ". The action needs " + best + ", which is unreachable"
	}
	x.Add(condLogRefusedPrimary, link, "text", text, "best", best, "command", command, "hint", hint)
}
