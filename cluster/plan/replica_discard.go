package plan

import (
	"slices"

	"mars/cluster/model/history"
	"mars/internal/format/schema"
	"mars/logfile"
)

// discard moves logs aside that are in no member's history. done: a stale copy is in the way, so the node must do
// nothing else now.
func (d *decision) discard() (done bool) {
	if d.Facts.Mode == ModeDetached || !d.Self.Member || d.Facts.Unconfirmed || d.Facts.Closing {
		return false
	}
	if len(d.Facts.Stale) > 0 {
		d.StopFetch()
		if d.Facts.Replaying() && slices.Contains(d.Facts.Stale, d.Facts.Current) {
			d.Transition(Replay{On: false})
		} else if !d.Busy {
			d.Emit(Discard(d.Facts.Stale))
		}
		return true
	}
	if !d.Facts.Listed {
		return false // the search reads the whole history
	}
	if d.Busy || d.Self.DiskPosition().Log != d.Facts.Current {
		return false // the engine uses logs that the links do not show yet
	}
	var logs []logfile.Name
	for _, l := range d.Facts.Logs {
		if d.Facts.Fetch == nil || d.Facts.Fetch.Log != l.Name {
			logs = append(logs, l.Name)
		}
	}
	logs = d.History.Discarded(logs)
	if len(logs) > 0 && d.ownLogsKnown() {
		d.Emit(Discard(logs))
	}
	return false
}

// ownLogsKnown returns false while later logs of this node can exist that no link names, because marsd has crashed.
func (d *decision) ownLogsKnown() bool {
	return d.Facts.Current.Host != d.Facts.Node || d.Facts.Recovered
}

// discardOwn moves logs aside that this node wrote before its replica was last copied, and that have a higher number
// than the current log: recovery would take them for its continuation. It does not wait until other members have left
// that branch. Logs in keep stay. done: the node must do nothing else now.
func (d *decision) discardOwn(keep []history.Part) (done bool) {
	copied := schema.SkipCheck.Of(d.Res, d.Facts.Node).Read(d.Tree)
	if copied.V.NotCopied {
		return false
	}
	var logs Discard
	for _, l := range d.Facts.Logs {
		if l.Name.Host != d.Facts.Node || l.Name.Seq <= d.Facts.Current.Seq {
			continue
		}
		begun, recorded := d.Tree.Entry(schema.Lineage.Of(d.Res, l.Name.Seq, l.Name.Host).Path)
		_, claimed := d.History.Holds(d.Facts.Node, l.Name)
		kept := slices.ContainsFunc(keep, func(p history.Part) bool { return p.Log == l.Name })
		if recorded && begun.Stamp < copied.Stamp && !claimed && !kept {
			logs = append(logs, l.Name)
		}
	}
	if len(logs) > 0 && !d.Busy {
		d.Emit(logs)
	}
	return len(logs) > 0
}
