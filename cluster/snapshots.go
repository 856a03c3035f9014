package cluster

import (
	"errors"
	"path/filepath"
	"slices"

	"mars/cluster/plan"
	"mars/internal/schema"
	"mars/internal/snapshot"
	"mars/symlinktree"
)

// openSnapshots opens the store of the resource's snapshots. It stays open while the disk is detached.
func (w *worker) openSnapshots() {
	cfg := snapshot.Config{
		FS: w.FS, StateDir: w.file(schema.MemberLocalDir), Room: w.n.snapshotRoom.Check, Changed: w.Wake,
		Now: w.n.cfg.Now, Log: w.Log,
	}
	if dir := w.n.cfg.SnapshotDir; dir != "" {
		cfg.DataDir = filepath.Join(dir, string(w.Res)+"."+w.Node) // no name has a dot
	}
	w.snapshots = snapshot.Open(cfg)
}

func (w *worker) closeSnapshots() {
	if err := w.snapshots.Close(); err != nil {
		w.Log.Error("cannot close the snapshots", keyErr, err)
	}
}

// snapshotStores returns the stores that have snapshots.
func snapshotStores(workers []*worker) (list []*snapshot.Store) {
	for _, w := range workers {
		if len(w.snapshots.List()) > 0 {
			list = append(list, w.snapshots)
		}
	}
	return list
}

// endForeignSnapshots ends the snapshots before a disk is used that need not have its former content: they read the
// unchanged blocks from the disk. A disk that differs and stays closed ends nothing, because the right one can return.
func (w *worker) endForeignSnapshots(s *symlinktree.Snapshot, in plan.Intent, adopted bool) error {
	faked := schema.Faked.Of(w.Res, w.Node).Read(s)
	beforeFake := func(info snapshot.Info) bool { return info.Ended == "" && !info.Time.After(faked.Stamp.Time()) }
	switch {
	case adopted:
		return w.snapshots.EndAll(snapshot.ByOtherDisk, "primary --force has adopted another disk")
	case schema.SyncStatus.Of(w.Res, w.Node).Is(s, 0): // a missing or broken link is no order
		return w.snapshots.EndAll(snapshot.ByFullSync, "the replica was invalidated")
	case faked.V.All && w.contentReplaced(s, in) && slices.ContainsFunc(w.snapshots.List(), beforeFake):
		return w.snapshots.EndAll(snapshot.ByOtherDisk, "fake-sync has accepted the disk without a comparison")
	}
	return nil
}

// deleteSnapshots deletes all snapshots after this node has left the resource.
func (w *worker) deleteSnapshots() (err error) {
	for _, info := range w.snapshots.List() {
		err = errors.Join(err, w.snapshots.Delete(info.Name))
	}
	return err
}

// hasLeftSnapshots reports whether this node has left a resource, and still has snapshots of it. That happens when it
// leaves while marsd does not run.
func (c *Config) hasLeftSnapshots(s *symlinktree.Snapshot, r symlinktree.Resource) bool {
	if !plan.HasLeft(s, r, c.Node) {
		return false
	}
	_, err := c.FS.Lstat(filepath.Join(c.Root, schema.SnapshotCatalog.Of(r, c.Node).Path))
	return err == nil
}

// checkSnapshotDir returns an error for a SnapshotDir that cannot work. The directory need not exist yet: a missing
// mount must not keep marsd from replicating.
func (c *Config) checkSnapshotDir() error {
	switch rel, _ := filepath.Rel(c.Root, c.SnapshotDir); {
	case c.SnapshotDir == "":
	case !filepath.IsAbs(c.SnapshotDir):
		return errors.New("it is not an absolute path")
	case filepath.IsLocal(rel):
		return errors.New("it is inside the root, where snapshots are without this setting")
	}
	return nil
}
