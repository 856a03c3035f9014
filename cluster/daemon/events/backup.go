package events

import (
	"slices"

	"mars/internal/storage/eventlog"
	"mars/internal/sys/lists"
)

// This file has the rules for backup nodes, which are not trusted. given has the resources that such a node may store.

// forBackup returns an entry as a backup node gets it: only for its resources, and without who has done what.
func forBackup(entry eventlog.Entry, given []string) (reduced eventlog.Entry, ok bool) {
	e, err := entry.Event()
	if err != nil || e.Kind == eventlog.Measurement {
		return reduced, false
	}
	e.Resources = lists.Filter(e.Resources, func(r string) bool { return slices.Contains(given, r) })
	e.User, e.Arguments = "", nil
	reduced, err = eventlog.NewEntry(entry.Seq, e)
	return reduced, err == nil && len(e.Resources) > 0
}

// backupMayRecord reports whether the full nodes accept an event of a backup node. Such a node is never primary and runs
// no drill, so it cannot add to the figures of a report.
func backupMayRecord(e eventlog.Event, given []string) bool {
	switch e.Kind {
	case eventlog.Handover, eventlog.Failover, eventlog.Recovered, eventlog.Drill, eventlog.Measurement:
		return false
	}
	return e.Failover == nil && !slices.ContainsFunc(e.Resources, func(r string) bool { return !slices.Contains(given, r) })
}
