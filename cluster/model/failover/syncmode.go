package failover

import (
	"slices"

	"mars/cluster/model/history"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// This file decides what a primary may confirm while another member is designated.

// otherDesignated returns the member other than host that is designated, or was so last; "" if there is none.
func otherDesignated(s *symlinktree.Snapshot, r symlinktree.Resource, host string) string {
	p := schema.Primary.Of(r).Get(s)
	if p == symlinktree.NoHost {
		p = schema.LastPrimary.Of(r).Get(s)
	}
	if p == host || p == "" || schema.Disk.Of(r, p).Read(s).Deleted {
		return ""
	}
	return p
}

// Successor returns the member that goes on without the further writes of writer; "" if there is none. The target of a
// handover does not count while it waits for these writes.
func Successor(s *symlinktree.Snapshot, r symlinktree.Resource, writer string) string {
	p := otherDesignated(s, r, writer)
	if p == "" {
		return ""
	}
	if _, forced := Accepted(s, r, p, logfile.Name{}); forced {
		return p
	}
	switch history.Read(s, r).Relate(writer, p).Kind {
	case history.Diverged:
		return p
	case history.Behind, history.BeforeGap:
		if schema.IsPrimary.Of(r, p).Get(s) { // otherwise the links of writer can be older than the copy of p
			return p
		}
	}
	return ""
}

// ModeOf returns the sync mode of a primary, and its promise for the next call. A change of synchronous mode that is
// requested after the designation of another member is meant for that member, even if it has arrived first.
func ModeOf(s *symlinktree.Snapshot, r symlinktree.Resource, host string, last schema.Promise) (symlinktree.SyncMode, schema.Promise) {
	wanted := schema.SyncMode.Of(r).Read(s)
	binds := last.Members > 0 && (last.Ended == 0 || symlinktree.Stamp(last.Ended) > schema.Primary.Of(r).Read(s).Stamp)
	switch {
	case binds && otherDesignated(s, r, host) != "":
		return symlinktree.SyncMode{Members: last.Members}, schema.Promise{Members: last.Members}
	case wanted.V.IsSynchronous():
		return wanted.V, schema.Promise{Members: wanted.V.Members}
	case last.Members > 0 && last.Ended == 0:
		last.Ended = max(1, int64(wanted.Stamp))
	}
	return wanted.V, last
}

// AwaitsReports reports whether a primary waits for members. One that hands over can still have an earlier mode.
func AwaitsReports(s *symlinktree.Snapshot, r symlinktree.Resource) bool {
	if wanted := schema.SyncMode.Of(r).Read(s); wanted.V.Members > 0 || wanted.Stamp == 0 {
		return wanted.V.Members > 0
	}
	return slices.ContainsFunc(symlinktree.Members(s, r), func(m string) bool {
		return schema.IsPrimary.Of(r, m).Get(s) && schema.SyncModeInForce.Of(r, m).Get(s).Members > 0 && Successor(s, r, m) == ""
	})
}
