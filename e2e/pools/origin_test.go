//go:build e2e

package pools

import (
	"path/filepath"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestRestoreFollowsDescent: a rehearsal is the last cluster to write to the target. The next cluster applies the file
// before it restores, and is lost, too.
func TestRestoreFollowsDescent(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	dir := rig.WorkDir(t)
	key := "--key=" + filepath.Join(dir, "restore.key")
	rig.NewCluster(t, 1).Nodes[0].Adm("archive", "key", dir)
	var n *rig.Node
	replaceCluster := func() {
		if n != nil {
			n.Adm("archive", "wait", "all")
			n.Kill()
		}
		n = rig.PoolCluster(t, []string{"limit=1G"}).Nodes[0]
		n.Adm("set-target", "offsite", filepath.Join(dir, "target"), "--key="+filepath.Join(dir, "writer.key"))
	}
	file := func(size string) string {
		return fileOn(n, "defaults: {copies: 1, verify-interval: 7d, archive: {target: offsite, keep: 7d, interval: 1s}}\n"+
			"resources: {db: {size: "+size+", volumes: {wal: 1M}}, web: {size: 1M}}")
	}
	replaceCluster()
	n.Adm("apply", file("1M"))
	production := n.FillDevice("db.wal", rig.MiB, 1)
	n.FillDevice("web", rig.MiB, 1)

	replaceCluster()
	n.Adm("restore", "offsite", "--all", key, "--rehearsal")
	n.FillDevice("db.wal", rig.MiB, 2)

	replaceCluster()
	rig.WantSaid(n, 0, "marsadm restore offsite --all", "apply", file("2M"), "--yes")
	other := n.FillDevice("web", rig.MiB, 3)
	n.Adm("archive", "wait", "all")
	rig.WantSaid(n, 5, "would replace", "restore", "offsite", "--all", key, "--dry-run")
	rig.WantSaid(n, 5, "web exists, and stays as it is, but", "restore", "offsite", "--all", key)
	rig.WantDevice(n, "db.wal", production)
	rig.WantDevice(n, "web", other)
	if changes(n, "apply", file("2M")) || changes(n, "restore", "offsite", "--all", key, "--yes") {
		t.Error("the filled resource differs from the file, or is filled again")
	}
	production = n.FillDevice("db.wal", rig.MiB, 4)

	replaceCluster()
	rig.WantSaid(n, 0, "does not continue that data", "restore", "offsite", "--all", key, "--yes") // web has two branches
	rig.WantDevice(n, "db.wal", production)
	rig.WantDevice(n, "web", other)
}

// TestEmptyResourceStaysWithoutRoom: restore --all deletes nothing if the pool cannot take the archive.
func TestEmptyResourceStaysWithoutRoom(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	target := filepath.Join(rig.WorkDir(t), "target")
	lost := rig.PoolCluster(t, []string{"limit=1G"}).Nodes[0]
	lost.Adm("apply", fileOn(lost, "resources: {db: {size: 32M, copies: 1}}"))
	lost.FillDevice("db", 32*rig.MiB, 1)
	lost.Adm("backup", "db", target)

	n := rig.PoolCluster(t, []string{"limit=16M"}).Nodes[0]
	file := fileOn(n, "resources: {db: {size: 1M, copies: 1}}")
	n.Adm("apply", file)
	rig.WantSaid(n, 1, "it stays empty", "restore", target, "--all")
	if changes(n, "apply", file) {
		t.Error("the refused restore has deleted or changed the resource")
	}
}
