//go:build e2e

package pitr

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// bytesRead returns how much a block device has read.
func bytesRead(t *testing.T, dev string) int64 {
	stat := rig.ReadFile(t, "/sys/class/block/"+filepath.Base(dev)+"/stat")
	sectors, err := strconv.ParseInt(strings.Fields(string(stat))[2], 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return 512 * sectors
}

// TestFstrimOnBlockDevices: after the TRIM of mkfs, no join, backup, or fstrim with a snapshot reads the free space,
// also after a kill and a restart. The snapshots keep the trimmed file.
func TestFstrimOnBlockDevices(t *testing.T) {
	testutil.Long(t)
	const size, written = 8 << 30, 16 * rig.MiB
	rig.NeedBlockLayer(t, "mkfs.ext4", "fstrim", "debugfs", "nbdfuse")
	cl := rig.NewCluster(t, 2)
	a, b := cl.Nodes[0], cl.Nodes[1]
	disks := []string{rig.HideHoles(t, a.Disk("disk", size)), rig.HideHoles(t, b.Disk("disk", size))}
	readsAtMost := func(what string, limit int64, f func()) {
		before := []int64{bytesRead(t, disks[0]), bytesRead(t, disks[1])}
		f()
		rig.Settle(a, b)
		for i, n := range cl.Nodes {
			n.Adm("consistent", "r0", "--", "true")
			got := bytesRead(t, disks[i]) - before[i]
			t.Logf("%s: %s has read %d KiB", what, n.Name, got>>10)
			if got > limit {
				t.Errorf("want at most %d KiB", limit>>10)
			}
		}
	}
	a.CreateResource(disks[0])
	m := rig.Attach(a)
	rig.Tool(t, "mkfs.ext4", "-q", "-N", "1024", "-J", "size=4", m.Loop)
	m.Release()
	readsAtMost("join", size/32, func() { b.JoinResource(disks[1]) })

	m = rig.MountOn(a)
	content := rig.RandomFile(t, filepath.Join(m.Dir, "file"), written, 1)
	m.Umount()
	rig.Settle(a, b)
	for _, n := range cl.Nodes {
		n.Adm("snapshot", "r0", "keep")
	}
	a.Kill()
	b.Stop()
	b.Start()
	a.Start()
	a.Primary()
	m = rig.MountOn(a)
	if err := os.Remove(filepath.Join(m.Dir, "file")); err != nil {
		t.Fatal(err)
	}
	rig.Tool(t, "sync", "-f", m.Dir)
	readsAtMost("fstrim", 2*written, func() {
		t.Log(rig.Tool(t, "fstrim", "-v", m.Dir))
		m.Umount()
	})

	readsAtMost("backup", size/32, func() { b.Adm("backup", "r0", rig.WorkDir(t)) })

	for _, n := range cl.Nodes {
		snap := rig.FuseFile(t, n.URI("r0@keep"), n.Path("mnt"), n.Path("fuse"))
		rig.Tool(t, "debugfs", "-R", fmt.Sprintf("dump file %s", n.Path("file")), snap.File)
		snap.Release()
		rig.Same(t, "the file in the snapshot of "+n.Name, rig.ReadFile(t, n.Path("file")), content)
	}
	rig.SameDisks(t, a.Path("disk"), b.Path("disk"))
}
