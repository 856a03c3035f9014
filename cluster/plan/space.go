package plan

import (
	"fmt"
	"slices"

	"mars/cluster/history"
	"mars/cluster/internal/logstate"
	"mars/cluster/internal/state/message"
	"mars/cluster/space"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/logfile"
)

// spaceMessages warns if the space for logs is low.
func (d *decision) spaceMessages() {
	sp := d.f.Space
	switch {
	case sp.Level >= space.LevelPurge:
		d.say(ReasonSpaceErr, "the space for the logs of %s on %s is nearly used up (level %d of %d): "+
			"less than %d bytes are free; free space or enlarge the file system",
			d.r, d.f.Node, sp.Level, space.LevelEmergency, sp.Below)
	case sp.Level >= space.LevelWarn:
		d.say(ReasonSpaceLow, "the space for the logs of %s on %s is low: less than %d bytes are free", d.r, d.f.Node, sp.Below)
	}
}

// HoleDistance is the difference between the number of the last log before a gap and that of the first one after it.
// The original uses the same.
const HoleDistance = 11

// mustBypassLog reports whether this primary cannot write to its log, so that emergency mode is needed.
func (d *decision) mustBypassLog() bool {
	if !d.f.Space.Allowed {
		return false
	}
	switch d.f.LogState {
	case logstate.Failed:
		return false
	case logstate.Full:
		// A log that is still empty has found no space: the next one would not, either.
		return d.f.Space.Level > 0 || d.f.Space.Emergency || d.f.LogSize == 0
	}
	return d.f.Space.Emergency
}

// handleEmergency begins and ends emergency mode. done: the node must do nothing else now.
func (d *decision) handleEmergency() (done bool) {
	must, bypassed := d.mustBypassLog(), d.f.LogState == logstate.Bypassed
	if must || bypassed {
		code, cause := d.emergencyCause(must)
		d.explain(ReasonEmergency, code.With(message.Cause, cause), "%s", status.EmergencyMessage(string(d.r), d.f.Node, cause))
	}
	switch {
	case bypassed && must:
		return false
	case bypassed:
		d.transition(StartLogging{d.f.Current}) // the log after the gap
		return true
	case must:
		d.transition(BypassLog{d.logAfterGap()})
		return true
	}
	return false
}

// emergencyCause tells why writes are not logged.
func (d *decision) emergencyCause(must bool) (message.Code, string) {
	sp := d.f.Space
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
	n := max(d.unusedLog().Seq-1, d.in.maxNr, d.h.Highest(""))
	for _, l := range d.f.Logs {
		n = max(n, l.Name.Seq)
	}
	return logfile.Name{Seq: n + HoleDistance, Host: d.f.Node}
}

// purge deletes logs that no member needs. A primary deletes them on all nodes, a secondary deletes only its copies.
// Even if the writer of a log is alive, logs that members need stay: the writer can fail before they have fetched them.
func (d *decision) purge() {
	sp := d.f.Space
	primary := d.f.Mode == ModeLogging
	if sp.Level < space.LevelWarn && !sp.Near && !sp.Emergency || !primary && sp.Level < space.LevelPurge {
		return
	}
	needs := d.h.Needs()
	var list []logfile.Name
	for _, l := range d.f.Logs {
		if !needs.Has(l.Name.Seq) && l.Name.Seq < d.f.Current.Seq && (primary || l.Name.Host != d.f.Node) {
			list = append(list, l.Name)
		}
	}
	if len(list) > 0 {
		d.emit(Purge{list, primary})
	}
}

// keptFor names the member for which this node keeps logs that it has replayed itself, with advice; empty if there is
// none.
func (d *decision) keptFor() string {
	for _, m := range d.h.Needs().List {
		if slices.ContainsFunc(d.f.Logs, func(l LogFact) bool {
			return l.Name.Seq >= m.From && l.Name.Seq <= m.To && l.Name.Seq < d.in.Pos.Seq
		}) {
			return fmt.Sprintf("; logs from %d on are kept for %s, which is behind (if it is gone for good: "+
				"marsadm leave-resource %s --host=%s --force)", m.From, m.Member, d.r, m.Member)
		}
	}
	return ""
}

// makeRoom reports whether to rotate the log so that the old one can be deleted. This helps only if all members are in
// the current log and if that is large enough.
func (d *decision) makeRoom() bool {
	sp := d.f.Space
	if sp.Level < space.LevelWarn && !sp.Near || d.f.LogSize < max(minRotate, sp.Free/8) {
		return false
	}
	needs := d.h.Needs()
	return needs.Known && !slices.ContainsFunc(needs.List, func(m history.Need) bool { return m.From < d.f.Current.Seq })
}

const minRotate = 1 << 20 // bytes; see makeRoom

// laterGap returns a host whose history has a gap after the position of this node. If there is a head, only that
// counts.
func (d *decision) laterGap() (host string, found bool) {
	if d.way.State != history.NoHead {
		return d.way.Head, d.way.Relation.Kind == history.BeforeGap
	}
	host = d.h.GapBehind(d.f.Node)
	return host, host != ""
}

// reportGap reports that replay cannot cross a gap: only a full sync helps.
func (d *decision) reportGap() (found bool) {
	h, found := d.laterGap()
	if !found || d.in.Synced < d.in.Size && d.in.consistentSize == 0 && h == d.primary {
		return found // its full sync starts over: see startOver
	}
	next := fmt.Sprintf("marsadm invalidate %s copies everything again", d.r)
	if schema.HasEmergency.Of(d.r, h).Get(d.s) {
		next = "when that is over, " + next
	}
	d.say(ReasonHole,
		"%s on %s is out of date since %s: %s has later writes that are in no log (because of emergency mode, "+
			"or because the end of a damaged log was discarded); %s", d.r, d.f.Node, d.f.Current, h, next)
	return true
}
