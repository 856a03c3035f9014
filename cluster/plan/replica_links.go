package plan

import (
	"mars/cluster/model/remote"
	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// FirstSeq returns the number of the first log of the replica of node. Its version link for the log before was copied
// from the primary and has to stay. A logfile with a lower number can be left from an earlier membership and is
// ignored.
func FirstSeq(s *symlinktree.Snapshot, r symlinktree.Resource, node string) int {
	return schema.SkipCheck.Of(r, node).Get(s).Seq
}

// LogNameOf returns the log that a version link describes.
func LogNameOf(v symlinktree.Version) logfile.Name { return logfile.Name{Seq: v.Seq, Host: v.Origin} }

// LeftoverLogs returns the links of node that have no meaning after it has left the resource. Only a tombstone proves that
// it has left. Its version links stay while the resource has members: these need them to relate the node's logs.
func LeftoverLogs(s *symlinktree.Snapshot, r symlinktree.Resource, node string) (list []string) {
	if !HasLeft(s, r, node) || schema.Device.Of(r, node).Exists(s) {
		return nil
	}
	disklessClient := remote.IsDisklessClient(s, r, node)
	for _, e := range s.List(schema.StatusDir.Of(r, node).Path) {
		if !disklessClient || !remote.IsDeviceLink(e.Path) {
			list = append(list, e.Path)
		}
	}
	// A transition that was running when the tombstone arrived may have published more links.
	verdicts := verifystate.Obsolete(s, r, node)
	if schema.Size.Of(r).Read(s).Deleted {
		verdicts = []string{schema.Verified.Of(r, node).Path, schema.Differed.Of(r, node).Path}
	}
	for _, path := range append([]string{
		schema.Replay.Of(r, node).Path, schema.DiskSize.Of(r, node).Path, schema.SyncStatus.Of(r, node).Path,
		schema.SyncPos.Of(r, node).Path, schema.VerifyStatus.Of(r, node).Path, schema.SyncSource.Of(r, node).Path,
	}, verdicts...) {
		if _, ok := s.Get(path); ok {
			list = append(list, path)
		}
	}
	if len(symlinktree.Members(s, r)) > 0 {
		return list
	}
	for _, e := range s.List(r.Dir()) {
		if at, ok := schema.Version.Row.Match(e.Path); ok && at.Host == node {
			list = append(list, e.Path)
		}
	}
	return list
}
