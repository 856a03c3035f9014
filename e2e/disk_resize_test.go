package e2e

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// growDisks appends other data to each disk, as new extents of a volume have, and expects zeroes there.
func (x *trio) growDisks(to int64, nodes ...*Node) {
	x.t.Helper()
	for _, n := range nodes {
		growDisk(x.t, x.disks[n], int64(len(readFile(x.t, x.disks[n]))), to, byte(n.i))
		x.a.WaitFor("knows the disk of "+n.Name, func() bool { return x.a.Res("actsize-"+n.Name) == fmt.Sprint(to) })
	}
	x.image = append(x.image, make([]byte, to-int64(len(x.image)))...)
}

// TestResizeKeepsReplicas: hostb is down during the resize, and hostc delays its replay and may not copy anything. In mode
// sync hostc confirms a write to the new part. The primary dies; hostb returns and takes over without a loss.
func TestResizeKeepsReplicas(t *testing.T) {
	testutil.Program(t, "qemu-io")
	t.Parallel()
	x := newTrio(t)
	x.a.Adm("set-sync-mode", "r0", "sync", "1")
	x.fill(x.a, 0, 1)
	Settle(x.a, x.c)
	x.growDisks(8*mib, x.a, x.b)
	if said := mustFail(x.a, 10e9, "resize", "r0", "8M"); !strings.Contains(said, x.disks[x.c]+" on hostc") || strings.Contains(said, "on hostb") {
		t.Errorf("resize must name the disk that has not grown: %s", said)
	}
	if said := x.a.Adm("resize", "r0"); !strings.Contains(said, "enlarge "+x.disks[x.c]+" on hostc") {
		t.Errorf("resize without a size must name the disk that has not grown: %s", said)
	}
	x.growDisks(8*mib, x.c)
	x.c.Adm("set-replay-delay", "r0", "1h")
	x.c.Adm("pause-sync", "r0")
	x.b.Stop()
	x.fill(x.a, 1, 2)
	if _, said, code := x.a.Try("resize", "r0"); code != 0 || strings.Contains(said, "must copy") {
		t.Fatalf("resize: exit code %d: %s", code, said)
	}
	if got := x.a.Adm("--host=hostb", "view-is-consistent", "r0"); strings.TrimSpace(got) != "1" {
		t.Errorf("hostb counts as inconsistent after a resize that it has missed")
	}
	x.fill(x.a, 6, 3)
	past := append(bytes.Repeat([]byte{1}, mib), make([]byte, 7*mib)...)
	x.c.WaitFor("has the device of its time, followed by zeroes", func() bool { return bytes.Equal(readFile(t, x.disks[x.c]), past) })
	if x.c.Res("actual-hostc/replica-size") == fmt.Sprint(8*mib) {
		t.Error("the delayed replica has grown before its replay has reached the resize")
	}
	x.a.Kill()
	x.b.Start()
	if r := x.b.failover("", "r0").Failover[0]; !r.Done || r.LostBytes != 0 {
		t.Errorf("the report is %+v, want a takeover without a loss", r)
	}
	x.fill(x.b, 7, 4)
	x.c.Adm("set-replay-delay", "r0", "0")
	delete(x.disks, x.a)
	equalDisks(t, x.image, x.b, x.disks)
}

// TestResizeWithReleasedMember: a member of a released version copies the new part, and resize warns of that. If it is
// the primary, all others copy. A member that went back to that version meanwhile does not zero what it has replayed.
func TestResizeWithReleasedMember(t *testing.T) {
	testutil.Long(t)
	for _, version := range olderReleases {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			x := newTrio(t)
			replace := func(n *Node, programs string) {
				n.Stop()
				n.Bin = programs
				n.Start()
			}
			resize := func(on *Node, want string) {
				t.Helper()
				programs := on.Bin
				on.Bin = bin // today's marsadm
				_, said, code := on.Try("resize", "r0")
				if on.Bin = programs; code != 0 || !strings.Contains(said, want) {
					t.Fatalf("resize: exit code %d, want 0 and a warning with %q: %s", code, want, said)
				}
			}
			old := releasedBin(t, version)
			replace(x.c, old)
			x.c.Adm("pause-sync", "r0")
			x.growDisks(6*mib, x.a, x.b, x.c)
			resize(x.a, "older release of marsd cannot zero the new part: hostc must copy it")
			x.fill(x.a, 5, 1)
			Settle(x.a, x.b)
			x.c.WaitFor("has replayed the write to the new part", func() bool { return x.c.Res("replay-hostc") == x.b.Res("replay-hostb") })
			replace(x.c, bin)
			x.c.Adm("resume-sync", "r0")
			x.c.WaitView("is-consistent", "1")

			replace(x.a, old)
			x.a.Adm("wait-resource", "r0", "is-device")
			x.growDisks(8*mib, x.a, x.b, x.c)
			copy(x.image[6*mib:], readFile(t, x.disks[x.a])[6*mib:])
			resize(x.a, "hostb and hostc must copy it")
			x.fill(x.a, 7, 2)
			for _, n := range []*Node{x.b, x.c} {
				n.WaitFor("has copied the new part", func() bool { return n.Res("syncstatus-"+n.Name) == fmt.Sprint(8*mib) })
			}
			equalDisks(t, x.image, x.a, x.disks)
		})
	}
}

// TestResizeWithSmallDisk: a member whose disk cannot grow gets no handover. A takeover gives it the old size, and the
// device grows when the disk does.
func TestResizeWithSmallDisk(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	x := newTrio(t)
	x.growDisks(8*mib, x.a, x.c)
	x.a.ln(fmt.Sprint(8*mib), "resource-r0/grow-to") // resize would refuse
	x.b.WaitFor("knows the new size", func() bool { return x.b.Res("size") == fmt.Sprint(8*mib) })
	x.b.explains("the new size of r0 is 8")
	if _, said, code := x.b.Try("--timeout=3", "primary", "r0"); code == 0 || x.a.Res("primary") != "hosta" {
		t.Fatalf("a handover to the small disk: exit code %d: %s", code, said)
	}
	x.a.Kill()
	if r := x.b.failover("", "r0"); !strings.Contains(r.warnings, "has 4194304 of the 8388608 bytes") {
		t.Errorf("failover does not warn of the old size: %s", r.warnings)
	}
	x.fill(x.b, 1, 1)
	growDisk(t, x.disks[x.b], 4*mib, 8*mib, 9)
	x.b.WaitFor("has grown", func() bool { return x.b.Res("actual-hostb/device-size") == fmt.Sprint(8*mib) })
	x.fill(x.b, 7, 2)
	delete(x.disks, x.a)
	equalDisks(t, x.image, x.b, x.disks)
}

// TestResizeBothWaysInSplitBrain: one side grows by zeroes, the other one keeps the content of its disk and wins. After
// the repair all members have that content.
func TestResizeBothWaysInSplitBrain(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	x := newTrio(t)
	x.growDisks(8*mib, x.a, x.b, x.c)
	x.fill(x.a, 0, 1)
	x.b.Adm("wait-cluster")
	for _, n := range []*Node{x.b, x.c} {
		Settle(x.a, n)
		n.Stop()
	}
	x.a.Adm("resize", "r0")
	x.fill(x.a, 2, 2)
	x.a.Stop()
	x.b.Start()
	x.b.takeOver()
	x.b.Adm("resize", "--keep-content", "r0")
	copy(x.image[4*mib:], readFile(t, x.disks[x.b])[4*mib:])
	x.fill(x.b, 2, 3)
	x.a.Start()
	x.b.WaitFor("knows of the zeroes", func() bool { return x.b.Res("grown-by-zeroes") != "" })
	x.c.Start()
	x.a.Adm("invalidate", "r0")
	for _, n := range []*Node{x.a, x.c} {
		n.WaitFor("has the new part", func() bool { return bytes.Equal(readFile(t, x.disks[n]), x.image) })
		n.WaitView("is-consistent", "1")
	}
}

// TestResizeWithRestoredTree: a backup of the tree from the middle of a resize does not make marsd zero the data that
// clients have written since.
func TestResizeWithRestoredTree(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	x := newTrio(t)
	x.growDisks(8*mib, x.a, x.b, x.c)
	x.a.Stop()
	x.a.ln(fmt.Sprint(8*mib), "resource-r0/grow-to")
	backup := x.a.Path("backup")
	tool(t, "cp", "-a", x.a.Root(), backup)
	x.a.Start()
	x.a.WaitFor("has grown", func() bool { return x.a.Res("actual-hosta/device-size") == fmt.Sprint(8*mib) })
	x.fill(x.a, 6, 9)
	Settle(x.a, x.b)
	x.a.Stop()
	tool(t, "rm", "-r", x.a.Root())
	tool(t, "mv", backup, x.a.Root())
	x.a.Start()
	x.a.WaitFor("does not use its disk", func() bool {
		return x.a.Res("actual-hosta/unconfirmed") == "1" && x.a.Res("actual-hosta/is-attached") == "0"
	})
	if !bytes.Equal(readFile(t, x.disks[x.a]), x.image) {
		t.Error("marsd has changed the disk")
	}
}
