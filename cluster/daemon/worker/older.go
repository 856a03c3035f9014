package worker

import (
	"errors"
	"path/filepath"

	"mars/cluster/model/buildtag"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// ForgetOlderRun discards the state that an older release has not maintained while it ran on this node. Call it before
// the first worker starts, and before the node publishes its own release.
func (set *Set) ForgetOlderRun(tree *symlinktree.Tree) error {
	if err := set.cfg.disownSnapshots(tree.Snapshot()); err != nil {
		return err
	}
	set.cfg.forgetHeld(tree)
	return set.cfg.forgetReplicaSizes(tree)
}

// disownSnapshots drops all snapshots if an older release has run here. That release may have resynced a disk, and so
// written it without moving its position.
func (c *Config) disownSnapshots(s *symlinktree.Snapshot) error {
	if !buildtag.IsOlder(s, c.Node) {
		return nil
	}
	for _, r := range symlinktree.Resources(s) {
		if err := snapshot.Disown(c.FS, filepath.Join(c.Root, schema.MemberLocalDir.Of(r, c.Node).Path)); err != nil {
			return err
		}
	}
	return nil
}

// forgetHeld removes the links local-H/held after an older marsd has run, which does not maintain them.
func (c *Config) forgetHeld(tree *symlinktree.Tree) {
	s := tree.Snapshot()
	if !schema.Buildtag.Of(c.Node).Exists(s) || buildtag.MaintainsHeld(s, c.Node) {
		return
	}
	for _, r := range symlinktree.Resources(s) {
		if link := schema.Held.Of(r, c.Node); link.Exists(s) {
			if err := tree.Unlink(link.Path); err != nil {
				c.Log.Error("cannot remove link", logkey.Path, link.Path, logkey.Err, err)
			}
		}
	}
}

// forgetReplicaSizes deletes the recorded sizes if an older release has run here, because that may have enlarged the
// replicas.
func (c *Config) forgetReplicaSizes(tree *symlinktree.Tree) error {
	s := tree.Snapshot()
	if !buildtag.IsOlder(s, c.Node) {
		return nil
	}
	for _, r := range symlinktree.Resources(s) {
		link := schema.ReplicaSize.Of(r, c.Node)
		if !link.Exists(s) {
			continue
		}
		if err := errors.Join(tree.Delete(link.Path), tree.SyncDir(schema.StatusDir.Of(r, c.Node).Path)); err != nil {
			return err
		}
	}
	return nil
}
