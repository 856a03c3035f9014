package plan

import (
	"slices"

	"mars/cluster/history"
	"mars/internal/format/schema"
	"mars/logfile"
)

// discard moves logs aside that are in no member's history. done: a stale copy is in the way, so the node must do
// nothing else now.
func (d *decision) discard() (done bool) {
	if d.f.Mode == ModeDetached || !d.in.Member || d.f.Unconfirmed || d.f.Closing {
		return false
	}
	if len(d.f.Stale) > 0 {
		d.stopFetch()
		if d.f.Replaying() && slices.Contains(d.f.Stale, d.f.Current) {
			d.transition(Replay{On: false})
		} else if d.f.Busy == "" {
			d.emit(Discard(d.f.Stale))
		}
		return true
	}
	if !d.f.Listed {
		return false // the search reads the whole history
	}
	if d.f.Busy != "" || d.in.DiskPosition().Log != d.f.Current {
		return false // the engine uses logs that the links do not show yet
	}
	var logs []logfile.Name
	for _, l := range d.f.Logs {
		if d.f.Fetch == nil || d.f.Fetch.Log != l.Name {
			logs = append(logs, l.Name)
		}
	}
	if logs = d.h.Discarded(logs); len(logs) > 0 && d.ownLogsKnown() {
		d.emit(Discard(logs))
	}
	return false
}

// ownLogsKnown returns false while later logs of this node can exist that no link names, because marsd has crashed.
func (d *decision) ownLogsKnown() bool { return d.f.Current.Host != d.f.Node || d.f.Recovered }

// discardOwn moves logs aside that this node wrote before its replica was last copied, and that have a higher number
// than the current log: recovery would take them for its continuation. It does not wait until other members have left
// that branch. Logs in keep stay. done: the node must do nothing else now.
func (d *decision) discardOwn(keep []history.Part) (done bool) {
	copied := schema.SkipCheck.Of(d.r, d.f.Node).Read(d.s)
	if copied.V.NotCopied {
		return false
	}
	var logs Discard
	for _, l := range d.f.Logs {
		if l.Name.Host != d.f.Node || l.Name.Seq <= d.f.Current.Seq {
			continue
		}
		begun, recorded := d.s.Entry(schema.Lineage.Of(d.r, l.Name.Seq, l.Name.Host).Path)
		_, claimed := d.h.Holds(d.f.Node, l.Name)
		kept := slices.ContainsFunc(keep, func(p history.Part) bool { return p.Log == l.Name })
		if recorded && begun.Stamp < copied.Stamp && !claimed && !kept {
			logs = append(logs, l.Name)
		}
	}
	if len(logs) > 0 && d.f.Busy == "" {
		d.emit(logs)
	}
	return len(logs) > 0
}
