package resync

import (
	"context"
	"errors"
	"maps"
	"slices"

	"mars/cluster/daemon/replica"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// errStopping leaves the request to the next marsd.
var errStopping = errors.New("marsd stops")

// restoreStep returns the step that restores the replica from its pre-resync snapshot. After a failure the snapshot
// stays.
func (k *PreResyncKeeper) restoreStep(snap *snapshot.Snapshot, order symlinktree.Entry) replica.Transition {
	n := *k.note
	n.Restored = true
	k.restoring, k.failure = true, ""
	k.restored.Store(0)
	return func(ctx context.Context) (func(), error) {
		k.r.Log.Warn("cancelling the resync, and restoring the pre-resync snapshot", logkey.Pos, n.at.String())
		err := k.withDisk(k.r.Links(), n, func(disk *device.Disk) error { return k.restoreContent(ctx, snap, n, disk) })
		if err == nil {
			err = k.storeNote(n)
		}
		marked := err == nil
		if marked {
			err = k.restoreLinks(n)
		}
		return func() {
			if marked {
				k.note = &n
			}
			k.restoring = false
			switch {
			case err == nil:
				k.done = order
			case !errors.Is(err, errStopping):
				k.r.Log.Error("cannot restore the pre-resync snapshot", logkey.Err, err)
				k.failure, k.done = err.Error(), order
			}
		}, nil
	}
}

// Vouch tells the snapshots whether a disk that is being attached matches its fingerprint. A step may call it.
func (k *PreResyncKeeper) Vouch(in plan.MemberState, disk *device.Disk) {
	if store := k.cfg.Storage.Store; store.Get(snapshot.PreResyncSnapshotName) != nil {
		c := device.OpenFingerprint(k.r.FS, k.r.Path(schema.SamplesFile), in.DiskPosition(), in.Pos.End()).Check(disk)
		snapshot.RecoveryWindowOf(store).Vouch(c.Places > 0 && c.Differ == 0)
	}
}

// withDisk calls use while the snapshots have the disk of the inconsistent replica. They are dropped if it is another
// disk.
func (k *PreResyncKeeper) withDisk(s *symlinktree.Snapshot, n note, use func(*device.Disk) error) error {
	store, window := k.cfg.Storage, snapshot.RecoveryWindowOf(k.cfg.Storage.Store)
	in := plan.ReadMemberState(s, k.r.Res, k.r.Node)
	disk, _, err := k.cfg.Open(s, in, n.layout.Cut(n.Size))
	if err != nil {
		return err
	}
	defer disk.Close()
	k.Vouch(in, disk)
	if in.Synced == 0 {
		if err := window.ExpectSync(in.DiskPosition(), false); err != nil {
			return err
		}
	}
	if err := store.Attach(disk.ForSnapshots(nil), zoneOf(in)); err != nil {
		return err
	}
	defer store.Detach()
	return use(disk)
}

// restoreContent writes the snapshot back to the disk.
func (k *PreResyncKeeper) restoreContent(ctx context.Context, snap *snapshot.Snapshot, n note, disk *device.Disk) error {
	err := snapshot.CheckPreResyncSnapshot(ctx, snap)
	if info := snap.Info(); info.Ended != "" {
		return errors.New(info.Detail)
	}
	if err != nil {
		return err
	}
	if err := k.discardSync(); err != nil {
		return err
	}
	if err := snapshot.Restore(ctx, snap, disk, k.noteProgress); err != nil {
		return err
	}
	if err := snapshot.RecoveryWindowOf(k.cfg.Storage.Store).SetDiscarded(n.Discarded); err != nil {
		return err
	}
	return k.interruption()
}

// discardSync forgets all that is known about the present content, durably.
func (k *PreResyncKeeper) discardSync() error {
	r, node := k.r.Res, k.r.Node
	if err := errors.Join(k.cfg.ForgetMap(), k.r.Tree.SetDurable(schema.SyncStatus.Of(r, node).To(0))); err != nil {
		return err
	}
	return errors.Join(k.r.Tree.Delete(schema.SyncPos.Of(r, node).Path), k.r.Tree.Delete(schema.SyncSource.Of(r, node).Path),
		k.r.Remove(k.r.Path(schema.SamplesFile)), k.r.Remove(k.r.Path(schema.WrittenFile)), k.r.Remove(k.r.Path(schema.EmptyFile)),
		k.r.FS.SyncDir(k.r.Path(schema.MemberLocalDir)), k.r.Sync())
}

func (k *PreResyncKeeper) noteProgress(bytes int64) error {
	bytes = rough(bytes)
	if k.restored.Swap(bytes) != bytes {
		k.r.Wake()
	}
	return k.interruption()
}

// interruption returns why a restore has to stop.
func (k *PreResyncKeeper) interruption() error {
	switch {
	case k.r.Closing.Load():
		return errStopping
	case !k.r.Member() || !schema.Attach.Of(k.r.Res, k.r.Node).Get(k.r.Tree):
		return errors.New("the disk was detached")
	}
	return nil
}

// restoreLinks publishes the history and the position of the snapshot, and then that the replica is consistent.
func (k *PreResyncKeeper) restoreLinks(n note) error {
	t := k.r.Tree
	r := k.r.Res
	node := k.r.Node
	err := errors.Join(k.restoreHistory(n),
		t.SetDurable(schema.Replay.Of(r, node).To(symlinktree.Replay{Seq: n.at.Log.Seq, Origin: n.at.Log.Host, Min: n.at.Offset})),
		t.Touch(schema.SkipCheck.Of(r, node).To(schema.FirstLog{Seq: max(1, n.FirstLog)})),
		t.Touch(schema.ReplicaLayout.Of(r, node).To(n.layout)), // it counts only if it is newer than the link before
		k.lineageStore(t).Import(n.Lineage),
		t.SyncDir(schema.StatusDir.Of(r, node).Path), k.r.Sync())
	if err != nil {
		return err
	}
	return t.SetDurable(schema.SyncStatus.Of(r, node).To(n.Size))
}

// restoreHistory replaces the links that describe the content. Each link is durable before a peer has it. Otherwise,
// after a power cut, this node would conclude that it was restored from a backup.
func (k *PreResyncKeeper) restoreHistory(n note) (err error) {
	for _, e := range k.r.Tree.List(k.r.Res.Dir()) {
		if _, kept := n.Links[e.Path]; !kept && k.describesContent(schema.Find(e.Path)) {
			err = errors.Join(err, k.r.Tree.Delete(e.Path))
		}
	}
	for _, path := range slices.Sorted(maps.Keys(n.Links)) {
		if now, _ := k.r.Tree.Get(path); now != n.Links[path] && k.describesContent(schema.Find(path)) {
			err = errors.Join(err, k.r.Tree.SetDurable(path, n.Links[path]))
		}
	}
	return err
}
