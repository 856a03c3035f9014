//go:build e2e

package storage

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// growDisks appends other data to each disk, as new extents of a volume have, and expects zeroes there.
func growDisks(x *rig.Trio, to int64, nodes ...*rig.Node) {
	x.T.Helper()
	for _, n := range nodes {
		rig.GrowDisk(x.T, x.Disks[n], int64(len(rig.ReadFile(x.T, x.Disks[n]))), to, byte(n.Index))
		x.A.WaitFor("knows the disk of "+n.Name, func() bool { return x.A.Res("actsize-"+n.Name) == fmt.Sprint(to) })
	}
	x.Image = append(x.Image, make([]byte, to-int64(len(x.Image)))...)
}

// TestResizeKeepsReplicas: hostb is down during the resize, and hostc delays its replay and may not copy anything. In mode
// sync hostc confirms a write to the new part. The primary dies; hostb returns and takes over without a loss.
func TestResizeKeepsReplicas(t *testing.T) {
	testutil.Long(t)
	testutil.Program(t, "qemu-io")
	t.Parallel()
	x := rig.NewTrio(t)
	x.A.Adm("set-sync-mode", "r0", "sync", "1")
	x.Fill(x.A, 0, 1)
	rig.Settle(x.A, x.C)
	growDisks(x, 8*rig.MiB, x.A, x.B)
	if said := rig.MustFail(x.A, 10e9, "resize", "r0", "8M"); !strings.Contains(said, x.Disks[x.C]+" on hostc") || strings.Contains(said, "on hostb") {
		t.Errorf("resize must name the disk that has not grown: %s", said)
	}
	if said := x.A.Adm("resize", "r0"); !strings.Contains(said, "enlarge "+x.Disks[x.C]+" on hostc") {
		t.Errorf("resize without a size must name the disk that has not grown: %s", said)
	}
	growDisks(x, 8*rig.MiB, x.C)
	x.C.Adm("set-replay-delay", "r0", "1h")
	x.C.Adm("pause-sync", "r0")
	x.B.Stop()
	x.Fill(x.A, 1, 2)
	if _, said, code := x.A.Try("resize", "r0"); code != 0 || strings.Contains(said, "must copy") {
		t.Fatalf("resize: exit code %d: %s", code, said)
	}
	if got := x.A.Adm("--host=hostb", "view-is-consistent", "r0"); strings.TrimSpace(got) != "1" {
		t.Errorf("hostb counts as inconsistent after a resize that it has missed")
	}
	x.Fill(x.A, 6, 3)
	past := append(bytes.Repeat([]byte{1}, rig.MiB), make([]byte, 7*rig.MiB)...)
	x.C.WaitFor("has the device of its time, followed by zeroes", func() bool { return bytes.Equal(rig.ReadFile(t, x.Disks[x.C]), past) })
	if x.C.Res("actual-hostc/replica-size") == fmt.Sprint(8*rig.MiB) {
		t.Error("the delayed replica has grown before its replay has reached the resize")
	}
	x.A.Kill()
	x.B.Start()
	if r := x.B.Failover("", "r0").Failover[0]; !r.Done || r.LostBytes != 0 {
		t.Errorf("the report is %+v, want a takeover without a loss", r)
	}
	x.Fill(x.B, 7, 4)
	x.C.Adm("set-replay-delay", "r0", "0")
	delete(x.Disks, x.A)
	rig.EqualDisks(t, x.Image, x.B, x.Disks)
}

// TestResizeWithSmallDisk: a member whose disk cannot grow gets no handover. A takeover gives it the old size, and the
// device grows when the disk does.
func TestResizeWithSmallDisk(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	x := rig.NewTrio(t)
	growDisks(x, 8*rig.MiB, x.A, x.C)
	x.A.Ln(fmt.Sprint(8*rig.MiB), "resource-r0/grow-to") // resize would refuse
	x.B.WaitFor("knows the new size", func() bool { return x.B.Res("size") == fmt.Sprint(8*rig.MiB) })
	operator.Explains(x.B, "the new size of r0 is 8")
	if _, said, code := x.B.Try("--timeout=3", "primary", "r0"); code == 0 || x.A.Res("primary") != "hosta" {
		t.Fatalf("a handover to the small disk: exit code %d: %s", code, said)
	}
	x.A.Kill()
	if r := x.B.Failover("", "r0"); !strings.Contains(r.Warnings, "has 4194304 of the 8388608 bytes") {
		t.Errorf("failover does not warn of the old size: %s", r.Warnings)
	}
	x.Fill(x.B, 1, 1)
	rig.GrowDisk(t, x.Disks[x.B], 4*rig.MiB, 8*rig.MiB, 9)
	x.B.WaitFor("has grown", func() bool { return x.B.Res("actual-hostb/device-size") == fmt.Sprint(8*rig.MiB) })
	x.Fill(x.B, 7, 2)
	delete(x.Disks, x.A)
	rig.EqualDisks(t, x.Image, x.B, x.Disks)
}

// TestResizeBothWaysInSplitBrain: one side grows by zeroes, the other one keeps the content of its disk and wins. After
// the repair all members have that content.
func TestResizeBothWaysInSplitBrain(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	x := rig.NewTrio(t)
	growDisks(x, 8*rig.MiB, x.A, x.B, x.C)
	x.Fill(x.A, 0, 1)
	x.B.Adm("wait-cluster")
	for _, n := range []*rig.Node{x.B, x.C} {
		rig.Settle(x.A, n)
		n.Stop()
	}
	x.A.Adm("resize", "r0")
	x.Fill(x.A, 2, 2)
	x.A.Stop()
	x.B.Start()
	x.B.TakeOver()
	x.B.Adm("resize", "--keep-content", "r0")
	copy(x.Image[4*rig.MiB:], rig.ReadFile(t, x.Disks[x.B])[4*rig.MiB:])
	x.Fill(x.B, 2, 3)
	x.A.Start()
	x.B.WaitFor("knows of the zeroes", func() bool { return x.B.Res("grown-by-zeroes") != "" })
	x.C.Start()
	x.A.Adm("invalidate", "r0", "--yes")
	for _, n := range []*rig.Node{x.A, x.C} {
		n.WaitFor("has the new part", func() bool { return bytes.Equal(rig.ReadFile(t, x.Disks[n]), x.Image) })
		n.WaitView("is-consistent", "1")
	}
}

// TestResizeWithRestoredTree: a backup of the tree from the middle of a resize does not make marsd zero the data that
// clients have written since.
func TestResizeWithRestoredTree(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	x := rig.NewTrio(t)
	growDisks(x, 8*rig.MiB, x.A, x.B, x.C)
	x.A.Stop()
	x.A.Ln(fmt.Sprint(8*rig.MiB), "resource-r0/grow-to")
	backup := x.A.Path("backup")
	rig.Tool(t, "cp", "-a", x.A.Root(), backup)
	x.A.Start()
	x.A.WaitFor("has grown", func() bool { return x.A.Res("actual-hosta/device-size") == fmt.Sprint(8*rig.MiB) })
	x.Fill(x.A, 6, 9)
	rig.Settle(x.A, x.B)
	x.A.Stop()
	rig.Tool(t, "rm", "-r", x.A.Root())
	rig.Tool(t, "mv", backup, x.A.Root())
	x.A.Start()
	x.A.WaitFor("does not use its disk", func() bool {
		return x.A.Res("actual-hosta/unconfirmed") == "1" && x.A.Res("actual-hosta/is-attached") == "0"
	})
	if !bytes.Equal(rig.ReadFile(t, x.Disks[x.A]), x.Image) {
		t.Error("marsd has changed the disk")
	}
}
