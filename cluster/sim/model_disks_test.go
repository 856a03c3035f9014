package sim

import (
	"bytes"
	"maps"
	"path"
	"slices"
	"strings"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/pool"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/testkit/crashfs"
	"mars/symlinktree"
)

// This file checks the disks that no replica has any more: those in pools are deleted, and the others stay as they are.

// poolFS is the file layer of the agent of a pool. It stands in for the lock that keeps an open disk from being deleted.
type poolFS struct {
	*crashfs.FS
	events *linkEvents
}

// Rename reports the links that the agent writes as marsadm does.
func (f poolFS) Rename(from, to string) error {
	if strings.HasPrefix(to, root+"/") {
		defer f.events.report(to)
	}
	return f.FS.Rename(from, to)
}

func (f poolFS) Remove(name string) error {
	if strings.HasPrefix(name, poolDir) && f.OpenCount(name) > 1 { // the agent has opened it, too
		return device.ErrInUse
	}
	return f.FS.Remove(name)
}

// storedTree returns the links in the files of a machine, whether or not marsd has seen them.
func (n *node) storedTree() *symlinktree.Snapshot {
	t, err := symlinktree.Open(root, symlinktree.Options{FS: n.files(), Node: n.name, ReadOnly: true})
	if err != nil {
		panic(err)
	}
	return t.Snapshot()
}

// list returns the paths of the files in a directory.
func (n *node) list(dir string) (paths []string) {
	entries, _ := n.files().ReadDir(dir)
	for _, e := range entries {
		paths = append(paths, path.Join(dir, e.Name()))
	}
	return paths
}

// disksOf returns the paths of the disks of a member, by volume.
func disksOf(t *symlinktree.Snapshot, n *node) map[string]string {
	disks := map[string]string{}
	for _, v := range diskstate.Layout(t, res, n.name).Volumes() {
		if disk := diskstate.VolumeDisk(t, res, n.name, v).Path; disk != "" {
			disks[v.Name] = disk
		}
	}
	return disks
}

// retireDisks notes the present content of those disks that are closed and outside of pools.
func (m *model) retireDisks(n *node, disks map[string]string) {
	for _, disk := range disks {
		if data, err := n.files().ReadFile(disk); err == nil && !strings.HasPrefix(disk, poolDir) && n.files().OpenCount(disk) == 0 {
			m.machines[n].retired[disk] = data
		}
	}
}

// reuseDisks ends the retirement of the disks that a command names.
func (m *model) reuseDisks(n *node, args []string) {
	maps.DeleteFunc(m.machines[n].retired, func(disk string, _ []byte) bool {
		return slices.ContainsFunc(args, func(arg string) bool { return strings.HasSuffix(arg, disk) })
	})
}

// checkRetiredDisks: nothing writes to the disk of a replica that has ended.
func (m *model) checkRetiredDisks() {
	for _, n := range m.w.nodes {
		for disk, want := range m.machines[n].retired {
			if have, err := n.files().ReadFile(disk); err == nil && !bytes.Equal(have, want) {
				m.w.violation("old-disk", "the replica on %s of %s has ended, and the disk was written afterwards", disk, n.name)
			}
		}
	}
}

// poolDisks returns the files of a replica in the pool of its node.
func (m *model) poolDisks(r schema.PlacedReplica) []string {
	return slices.DeleteFunc(m.w.named(r.Host).list(poolDir+"/mars."+r.Host), func(disk string) bool {
		name, ok := pool.NameOf(disk)
		return !ok || name.ID != r.ID
	})
}

// expectDeleted notes that the pool disks of some replicas have to vanish.
func (m *model) expectDeleted(replicas ...schema.PlacedReplica) {
	for _, r := range replicas {
		x := m.machines[m.w.named(r.Host)]
		x.obsolete = append(x.obsolete, m.poolDisks(r)...)
	}
}

// checkLeftovers: a healthy cluster has no pool disk and no log of a deleted resource.
func (m *model) checkLeftovers() {
	for _, n := range m.w.nodes {
		x := m.machines[n]
		gone := func() bool {
			x.obsolete = slices.DeleteFunc(x.obsolete, func(name string) bool {
				info, err := n.files().Lstat(name)
				return err != nil || !info.Mode().IsRegular() // a deleted log leaves a tombstone
			})
			return len(x.obsolete) == 0
		}
		if !x.removed && !m.w.failed() && !m.await(answerTime, gone) {
			m.w.violation("leftover", "%s still has %q", n.name, x.obsolete)
		}
	}
}
