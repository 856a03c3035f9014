package plan

import (
	"fmt"
	"slices"

	"mars/cluster/model/history"
	"mars/cluster/model/message"
	"mars/cluster/model/pool"
	"mars/cluster/model/space"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/logfile"
)

// spaceMessages warns if the space for logs is low.
func (d *decision) spaceMessages() {
	sp := d.Facts.Space
	switch {
	case sp.Level >= space.LevelPurge:
		d.Say(ReasonSpaceErr, "the space for the logs of %s on %s is nearly used up (level %d of %d): "+
			"less than %d bytes are free; free space or enlarge the file system",
			d.Res, d.Facts.Node, sp.Level, space.LevelEmergency, sp.Below)
	case sp.Level >= space.LevelWarn:
		d.Say(ReasonSpaceLow, "the space for the logs of %s on %s is low: less than %d bytes are free", d.Res, d.Facts.Node, sp.Below)
	case sp.Near && d.isFilled():
		d.Say(ReasonSpaceLow, "the space for the logs of %s on %s is near an emergency limit, so the copy waits", d.Res, d.Facts.Node)
	}
}

// HoleDistance is the difference between the number of the last log before a gap and that of the first one after it.
// The original uses the same.
const HoleDistance = 11

// mustBypassLog reports whether this primary cannot write to its log, so that emergency mode is needed.
func (d *decision) mustBypassLog() bool {
	if !d.Facts.Space.Allowed {
		return false
	}
	switch d.Facts.LogState {
	case LogFailed:
		return false
	case LogFull:
		// A log that is still empty has found no space: the next one would not, either.
		return d.Facts.Space.Level > 0 || d.Facts.Space.Emergency || d.Facts.LogSize == 0
	}
	return d.Facts.Space.Emergency
}

// handleEmergency begins and ends emergency mode. done: the node must do nothing else now.
func (d *decision) handleEmergency() (done bool) {
	must, bypassed := d.mustBypassLog(), d.Facts.LogState == LogBypassed
	if must || bypassed {
		code, cause := d.emergencyCause(must)
		d.Explain(ReasonEmergency, code.With(message.Cause, cause), "%s", status.EmergencyMessage(string(d.Res), d.Facts.Node, cause))
	}
	switch {
	case bypassed && must:
		return false
	case bypassed:
		transitionByRecord(d.Decision, StartLogging{Log: d.Facts.Current}) // the log after the gap
		return true
	case must:
		transitionByRecord(d.Decision, BypassLog{Log: d.logAfterGap()})
		return true
	}
	return false
}

// emergencyCause tells why writes are not logged.
func (d *decision) emergencyCause(must bool) (message.Code, string) {
	sp := d.Facts.Space
	switch {
	case !must:
		return message.Other, "this is about to end, there is space again"
	case sp.Held:
		return message.Other, "its log got no space, and is tried again after --emergency-hold (a quota, if that does not help)"
	case sp.Level >= space.LevelEmergency:
		return message.Other, fmt.Sprintf("the space for logs is used up (level %d of %d: less than %d bytes are free)",
			sp.Level, space.LevelEmergency, sp.Below)
	case sp.Emergency && sp.Limit > 0:
		return message.EmergencyLimit, fmt.Sprintf(
			"less than %d%% of the space for logs is free, its emergency limit (marsadm set-emergency-limit)", sp.Limit)
	case sp.Emergency && sp.Level > 0:
		return message.Other, fmt.Sprintf("the space for logs was used up, and not enough is free yet (level %d, 0 ends it)", sp.Level)
	}
	return message.Other, "its log got no space although the file system seems to have some (a quota?)"
}

// logAfterGap returns the log with which logging starts again after emergency mode.
func (d *decision) logAfterGap() logfile.Name {
	n := max(d.unusedLog().Seq-1, d.MaxNr, d.History.Highest(""))
	for _, l := range d.Facts.Logs {
		n = max(n, l.Name.Seq)
	}
	return logfile.Name{Seq: n + HoleDistance, Host: d.Facts.Node}
}

// keptFor names the member for which this node keeps logs that it has replayed itself, with advice; empty if there is
// none.
func (d *decision) keptFor() string {
	for _, m := range history.NeededLogsOf(d.History).List {
		if slices.ContainsFunc(d.Facts.Logs, func(l LogFact) bool {
			return m.Has(l.Name) && l.Name.Seq < d.Self.Pos.Seq
		}) {
			return fmt.Sprintf("; logs from %d on are kept for %s, which is behind (if it is gone for good: "+
				"marsadm leave-resource %s --host=%s --force)", m.From, m.Member, d.Res, m.Member)
		}
	}
	return ""
}

// laterGap returns a host whose history has a gap after the position of this node. If there is a head, only that
// counts.
func (d *decision) laterGap() (host string, found bool) {
	if d.way.State != history.NoHead {
		return d.way.Head, d.way.Relation.Kind == history.BeforeGap
	}
	host = d.History.GapBehind(d.Facts.Node)
	return host, host != ""
}

// reportGap reports that replay cannot cross a gap: only a full resync helps.
func (d *decision) reportGap() (found bool) {
	h, found := d.laterGap()
	syncsFromIt := d.Self.Synced < d.Self.Size && d.ConsistentSize == 0 && h == d.Primary
	if !found || syncsFromIt {
		return found // its full resync starts over: see startOver
	}
	d.sayGap(h)
	return true
}

// reportUnreachableGap reports a gap that replay will never reach, because logs before it are deleted.
func (d *decision) reportUnreachableGap() {
	if d.way.State != history.Follow || !pool.Outdated(d.Tree, d.Res, d.Facts.Node) {
		return
	}
	if h := d.History.GapBehind(d.Facts.Node); h != "" {
		d.sayGap(h)
	}
}

// sayGap publishes that the host h has writes which no log can bring to this node.
func (d *decision) sayGap(h string) {
	next := fmt.Sprintf("marsadm invalidate %s copies everything again", d.Res)
	if schema.HasEmergency.Of(d.Res, h).Get(d.Tree) {
		next = "when that is over, " + next
	}
	d.Say(ReasonHole,
		"%s on %s is out of date since %s: %s has later writes that are in no log (because of emergency mode, "+
			"or because the end of a damaged log was discarded); %s", d.Res, d.Facts.Node, d.Facts.Current, h, next)
}
