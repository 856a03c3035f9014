package resync

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// keepStep returns the step that takes the pre-resync snapshot of the closed disk. A failure is published, and does not
// delay the resync.
func (k *PreResyncKeeper) keepStep(s *symlinktree.Snapshot, order symlinktree.Entry) replica.Transition {
	return func(ctx context.Context) (func(), error) {
		in := plan.ReadMemberState(s, k.r.Res, k.r.Node)
		n := k.describe(s, in)
		n.Token = order.Stamp.String()
		if err := k.keep(ctx, s, in, n); err != nil {
			n.Why = err.Error()
			k.r.Log.Warn("cannot take the pre-resync snapshot", logkey.Err, errors.Join(err, k.storeNote(n)))
		}
		return func() {
			k.note = &n
			k.done = order
			k.failure = ""
		}, nil
	}
}

// keepAgainStep returns the step for another invalidation during the resync. That makes the fingerprint of the disk
// useless, so the disk is checked now. It also replaces the links of an unfinished restore.
func (k *PreResyncKeeper) keepAgainStep(s *symlinktree.Snapshot, order symlinktree.Entry) replica.Transition {
	n := *k.note
	n.Restored = false
	return func(context.Context) (func(), error) {
		var err error
		if k.stillOrdered() { // otherwise s can have links of the new replica
			err = k.withDisk(s, n, func(*device.Disk) error { return nil })
		}
		if errors.Is(err, k.cfg.ErrOtherDisk) {
			err = k.cfg.Storage.EndAll(snapshot.ByOtherDisk, err.Error())
		}
		if err := errors.Join(err, k.storeNote(n)); err != nil {
			k.r.Log.Warn("cannot check the pre-resync snapshot", logkey.Err, err)
		}
		return func() {
			k.note = &n
			k.done = order
			k.failure = ""
		}, nil
	}
}

// stillOrdered reports whether invalidate still waits for marsd. The tree in memory can get the withdrawal of the
// request after the other links of that command, so this reads the file system.
func (k *PreResyncKeeper) stillOrdered() bool {
	text, err := k.r.FS.Readlink(k.r.Path(schema.KeptStateOrder))
	return err == nil && text != symlinktree.Deleted
}

// keep stores the note, and takes its snapshot.
func (k *PreResyncKeeper) keep(ctx context.Context, s *symlinktree.Snapshot, in plan.MemberState, n note) error {
	store := k.cfg.Storage
	if err := errors.Join(k.r.Sync(), store.Delete(snapshot.PreResyncSnapshotName)); err != nil {
		return err
	}
	if err := k.obstacle(s, in); err != nil {
		return err
	}
	disk, replaced, err := k.cfg.Open(s, in, n.layout.Cut(n.Size))
	if err != nil {
		return err
	}
	defer disk.Close()
	if err := errors.Join(disk.Flush(), store.EndForeign(ctx, s, in, false, false, replaced)); err != nil {
		return err
	}
	if err := k.storeNote(n); err != nil {
		return err
	}
	if err := store.Attach(disk.ForSnapshots(nil), zoneOf(in)); err != nil {
		return err
	}
	defer store.Detach()
	_, err = store.Take(snapshot.EndingAt(snapshot.Spec{Name: snapshot.PreResyncSnapshotName, Token: n.Token}, n.Size), n.at, n.Size)
	return err
}

// obstacle returns why the position of a consistent replica does not identify its content.
func (k *PreResyncKeeper) obstacle(s *symlinktree.Snapshot, in plan.MemberState) error {
	switch {
	case !k.stillOrdered(): // s can have links of the new replica
		return errors.New("invalidate has not waited for marsd")
	case in.Pos.Len > 0, k.cfg.Tainted(in.DiskPosition().Log):
		return errors.New("the disk had only a part of its last writes")
	case snapshot.RecoveryWindowOf(k.cfg.Storage.Store).Rewinding() != nil:
		return errors.New("the disk was in the middle of a rollback")
	case !schema.OtherLog.Of(k.r.Res, k.r.Node).Get(s).IsZero():
		return errors.New("two logs have the name of its position")
	}
	return nil
}

func zoneOf(in plan.MemberState) snapshot.Zone {
	return snapshot.Zone{Log: in.DiskPosition().Log, Min: in.Pos.Min, End: in.Pos.End()}
}

// describe returns the note for the present state of the replica.
func (k *PreResyncKeeper) describe(s *symlinktree.Snapshot, in plan.MemberState) note {
	r := k.r.Res
	node := k.r.Node
	h := history.Read(s, k.r.Res)
	n := note{
		at: in.DiskPosition(), layout: volume.Plain(in.Size), Size: k.consistentSize(s),
		FirstLog: plan.FirstSeq(s, r, node), Links: make(map[string]string),
		Lineage: k.lineageStore(s).Export(), Discarded: snapshot.RecoveryWindowOf(k.cfg.Storage.Store).Discarded(),
		Wrong: member.Read(s, r, node).Has(member.WrongContent),
	}
	if diskstate.HasVolumes(s, r, node) {
		n.layout = diskstate.Layout(s, r, node)
	}
	needed, _ := h.NeededLinks()
	n.Size = min(n.Size, n.layout.Size())
	n.FirstLink = max(1, needed)
	n.Time = k.lastWrite(s, h, n.at)
	for _, e := range s.List(r.Dir()) {
		if at := schema.Find(e.Path); k.describesContent(at) && at.Seq <= n.at.Log.Seq {
			n.Links[e.Path] = e.Value
		}
	}
	if v, ok := h.Link(node, n.at.Log.Seq); ok && v.Pos != n.at.Offset { // the log can be gone at the restore
		prev, _ := v.Predecessor()
		path, text := schema.Version.Of(r, v.Seq, node).To(
			symlinktree.NewVersion(v.Seq, v.Origin, n.at.Offset, schema.Version.Of(r, prev.Seq, node).Text(s)))
		n.Links[path] = text
	}
	return n
}

// lastWrite returns when the device had the content of a position. Without the log it is an estimate.
func (k *PreResyncKeeper) lastWrite(s *symlinktree.Snapshot, h *history.History, at logfile.Position) symlinktree.Stamp {
	if f, err := k.r.FS.OpenFile(filepath.Join(k.r.Dir(), at.Log.String()), os.O_RDONLY, 0); err == nil {
		defer f.Close()
		if stamp, ok := logfile.StampAt(f, at.Offset); ok {
			return symlinktree.Stamp(stamp.UnixNano())
		}
	}
	if link, ok := h.Lineage(at.Log); ok {
		return symlinktree.Stamp(link.Stamp.UnixNano())
	}
	return schema.Replay.Of(k.r.Res, k.r.Node).Read(s).Stamp
}

// lineageStore returns the file that tells the engine which log the disk has.
func (k *PreResyncKeeper) lineageStore(t schema.Reader) lineage.Store {
	start := schema.SkipCheck.Of(k.r.Res, k.r.Node).Read(t)
	return lineage.Store{FS: k.r.FS, Path: k.r.Path(schema.LineageFile), Start: start.Stamp.String()}
}
