package plan

import (
	"path/filepath"
	"strings"

	"mars/internal/growth"
	"mars/logfile"
	"mars/symlinktree"
)

// Intent is the part of a resource's links that tells one node what to do and what it has.
type Intent struct {
	Member                        bool
	expelled                      bool // the node was removed from the cluster
	Disk                          string
	Size                          int64 // of this replica; less than that of the device while the new part is being zeroed
	sizes                         growth.Sizes
	Primary                       string
	Attach, fetchOn, replay, sync bool
	Pos                           symlinktree.Replay
	PosOK                         bool
	Synced                        int64
	SyncPos                       symlinktree.Replay
	SyncPosOK                     bool
	copied                        Copied // progress of the unfinished full sync
	OtherDisk                     bool   // the disk is not in use; see DiskDiffers
	GiveUp                        string // position of a damage whose loss the administrator accepts
	maxNr                         int    // highest log number used
	members                       []string
	prefer                        []string // preferred sources of logs, most preferred first
}

// ReadIntent reads the intent for node.
func ReadIntent(s *symlinktree.Snapshot, r symlinktree.Resource, node string) Intent {
	str := func(path string) string { v, _ := s.Get(path); return v }
	in := Intent{
		Disk:    str(r.DataPath(node)),
		sizes:   growth.Read(s, r, node),
		Primary: str(r.PrimaryPath()),
		Attach:  symlinktree.Switch(str(r.TodoPath(node, "attach"))),
		fetchOn: symlinktree.Switch(str(r.TodoPath(node, "connect"))),
		replay:  symlinktree.Switch(str(r.TodoPath(node, "allow-replay"))),
		sync:    symlinktree.Switch(str(r.TodoPath(node, "sync"))),
		Synced:  symlinktree.LeadingInt(str(r.SyncStatusPath(node))),
		copied:  parseCopied(str(r.SyncSourcePath(node))),
		GiveUp:  str(r.TodoPath(node, symlinktree.GiveUp)),
		members: symlinktree.Members(s, r),

		OtherDisk: symlinktree.Switch(str(r.ActualPath(node, symlinktree.DiskDiffers))),
		maxNr:     int(symlinktree.LeadingInt(str(r.MaxNrPath()))),
	}
	in.Member, in.Size = in.Disk != "", in.sizes.Replica
	// A missing link is no proof, only a tombstone is.
	e, known := s.Entry(symlinktree.IPPath(node))
	in.expelled = known && e.IsDeleted()
	in.prefer = SplitList(str(r.ConnectPath(node)))
	if v, err := symlinktree.ParseReplay(str(r.ReplayPath(node))); err == nil {
		in.Pos, in.PosOK = v, true
	}
	if v, err := symlinktree.ParseReplay(str(r.SyncPosPath(node))); err == nil {
		in.SyncPos, in.SyncPosOK = v, true
	}
	return in
}

// syncEnd returns the sync end. It is valid if SyncPosOK.
func (in *Intent) syncEnd() logfile.Position {
	return logfile.Position{Log: logfile.Name{Seq: in.SyncPos.Seq, Host: in.SyncPos.Origin}, Offset: in.SyncPos.End()}
}

// Consistent reports whether the disk is a state that the device has had: the full sync is complete, and replay has
// passed the sync end.
func (in *Intent) Consistent() bool {
	return in.Size > 0 && in.Synced >= in.Size && in.PosOK && !in.awaitingSyncEnd()
}

// awaitingSyncEnd reports whether a full sync was completed and replay has not reached the sync end yet. The device may
// have grown since.
func (in *Intent) awaitingSyncEnd() bool {
	end := in.SyncPos
	end.Min, end.Len = end.End(), 0
	return in.SyncPosOK && symlinktree.CompareReplay(in.Pos, end) < 0
}

// CopiedUpTo returns the position that the history of a source must contain, so that the data copied so far stays
// valid. false: any source will do.
func (in *Intent) CopiedUpTo() (logfile.Position, bool) {
	switch {
	case in.Synced > 0 && in.awaitingSyncEnd():
		return in.syncEnd(), true // complete, then the device has grown
	case in.copied.From != "":
		return in.copied.UpTo, true
	}
	return logfile.Position{}, false // nothing is copied, or the replica was consistent when the device grew
}

// DiskPosition returns the position of the disk, from the replay link.
func (in *Intent) DiskPosition() logfile.Position {
	return logfile.Position{Log: logfile.Name{Seq: in.Pos.Seq, Host: in.Pos.Origin}, Offset: in.Pos.Min}
}

// SplitList splits a list of hosts, separated by commas or spaces.
func SplitList(v string) []string {
	return strings.FieldsFunc(v, func(c rune) bool { return c == ',' || c == ' ' })
}

// Copied describes what an unfinished full sync has copied: parts of the disk of From, with writes up to UpTo of its
// history. They are worthless if the history of From changes: it may have followed another member, or given up a
// damaged log. Copied is the value of the link syncsource-H. It is durable before the sync progress that it describes.
type Copied struct {
	From string
	UpTo logfile.Position // zero: unknown, as in links of older versions
}

func (c Copied) String() string { return c.From + "," + c.UpTo.String() }

func parseCopied(v string) Copied {
	from, at, _ := strings.Cut(v, ",")
	pos, err := symlinktree.ParseReplay(at + ",0")
	if err != nil {
		return Copied{From: from}
	}
	return Copied{from, logfile.Position{Log: logfile.Name{Seq: pos.Seq, Host: pos.Origin}, Offset: pos.Min}}
}

// HasLeft reports whether host is a former member. Only a tombstone proves that: the link of a joining host may not
// have arrived yet.
func HasLeft(s *symlinktree.Snapshot, r symlinktree.Resource, host string) bool {
	e, known := s.Entry(r.DataPath(host))
	return known && e.IsDeleted()
}

// FirstSeq returns the number of the first log of the replica of node. Its version link for the log before was copied
// from the primary and has to stay. A logfile with a lower number can be left from an earlier membership and is
// ignored.
func FirstSeq(s *symlinktree.Snapshot, r symlinktree.Resource, node string) int {
	v, _ := s.Get(r.SkipCheckPath(node))
	return int(symlinktree.LeadingInt(v))
}

// NameOf returns the log that a version link describes.
func NameOf(v symlinktree.Version) logfile.Name { return logfile.Name{Seq: v.Seq, Host: v.Origin} }

// Leftovers returns the links of node that have no meaning after it has left the resource. Only a tombstone proves that
// it has left. Its version links stay while the resource has members: these need them to relate the node's logs.
func Leftovers(s *symlinktree.Snapshot, r symlinktree.Resource, node string) (list []string) {
	e, known := s.Entry(r.DataPath(node))
	if _, device := s.Get(r.DevicePath(node)); !known || e.Value != symlinktree.Deleted || device {
		return nil
	}
	for _, e := range s.List(r.ActualDir(node)) {
		list = append(list, e.Path)
	}
	// A transition that was running when the tombstone arrived can have published more links.
	for _, path := range []string{r.ReplayPath(node), r.ActSizePath(node), r.SyncStatusPath(node), r.SyncPosPath(node), r.VerifyStatusPath(node), r.SyncSourcePath(node)} {
		if _, ok := s.Get(path); ok {
			list = append(list, path)
		}
	}
	if len(symlinktree.Members(s, r)) > 0 {
		return list
	}
	for _, e := range s.List(r.Dir()) {
		if _, host, ok := symlinktree.NumberedOf(filepath.Base(e.Path), "version"); ok && host == node {
			list = append(list, e.Path)
		}
	}
	return list
}
