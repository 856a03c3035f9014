package takeover

import (
	"mars/cluster/history"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// Holds returns how much of a log host has, also if its replay has not reached that log.
func Holds(t schema.Reader, r symlinktree.Resource, h *history.History, host string, log logfile.Name) (size int64, ok bool) {
	if size, ok := h.Holds(host, log); ok {
		return size, true
	}
	fetched := schema.Fetched.Of(r, host).Read(t)
	at := fetched.V
	if replayed, known := h.Stands(host); fetched.State != schema.Present || !known || log.Seq <= replayed.Log.Seq {
		return 0, false
	}
	for at.Log.Seq > log.Seq {
		next, recorded := h.Lineage(at.Log)
		if !recorded || next.Gap || next.Prev.Log.Seq >= at.Log.Seq {
			return 0, false
		}
		at = next.Prev.Position
	}
	if at.Log != log {
		return 0, false
	}
	return at.Offset, true
}
