package e2e

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// fillDevice lets qemu write and flush MiB number at of a device, and does the same to its image.
func fillDevice(n *Node, device string, image []byte, at int, pattern byte) {
	n.t.Helper()
	cmd := exec.Command("qemu-io", "-f", "raw", "-c", fmt.Sprintf("write -P %d %dM 1M", pattern, at), "-c", "flush", n.URI(device))
	if out, err := cmd.CombinedOutput(); err != nil {
		n.t.Fatalf("qemu-io on %s: %v: %s", device, err, out)
	}
	copy(image[at*mib:], bytes.Repeat([]byte{pattern}, mib))
}

// wantDevice compares a device with its image.
func wantDevice(n *Node, device string, image []byte) {
	n.t.Helper()
	if got := n.content(device); !bytes.Equal(got, image) {
		n.t.Fatalf("%s on %s has other content than was written (%d bytes, want %d)", device, n.Name, len(got), len(image))
	}
}

// wantSaid runs marsadm, and checks its exit code and a part of its output.
func wantSaid(n *Node, code int, text string, args ...string) {
	n.t.Helper()
	if out, errs, got := n.Try(append([]string{"--timeout=60"}, args...)...); got != code || !strings.Contains(out+errs, text) {
		n.t.Fatalf("marsadm %q on %s: exit code %d, want %d and %q:\n%s%s", args, n.Name, got, code, text, out, errs)
	}
}

// TestVolumeLife: a volume is added under load, copied, joined, enlarged, moved to another path and removed. Each member
// serves all that was written.
func TestVolumeLife(t *testing.T) {
	testutil.Program(t, "qemu-io")
	t.Parallel()
	x := NewCluster(t, 3)
	a, b, c := x.Nodes[0], x.Nodes[1], x.Nodes[2]
	image, disks := replicate(a, b, 4*mib)
	wals := map[*Node]string{a: a.RandomDisk("wal", 2*mib), b: b.Disk("wal", 2*mib), c: c.Disk("wal", 2*mib)}
	wal := readFile(t, wals[a])

	load := startLoadOn(a, "r0", image, time.Millisecond)
	wantSaid(a, 0, "on hostb: marsadm add-volume r0 wal DISK", "add-volume", "r0", "wal", wals[a])
	wantSaid(a, 0, "exists already", "add-volume", "r0", "wal", wals[a])
	fillDevice(a, "r0.wal", wal, 0, 1)
	wantSaid(a, 1, "hostb has no disk for the volume wal", "resize", "r0.wal")
	wantSaid(b, 0, "hostb lacks the volume r0.wal", "snapshot", "r0", "--", "sh", "-c", `test -z "$MARS_VOLUMES" && nbdcopy "$MARS_URI" null:`)
	wantSaid(b, 0, "r0 is complete on hostb", "add-volume", "--watch", "r0", "wal", wals[b])
	disks[c] = c.Disk("disk", 4*mib)
	wantSaid(c, 1, "no disk is named for its volume wal", "join-resource", "r0", disks[c])
	wantSaid(c, 0, "r0 is complete on hostc", "join-resource", "--watch", "r0", disks[c], "wal="+wals[c])

	for n := range wals {
		growDisk(t, wals[n], 2*mib, 3*mib, 9)
		growDisk(t, disks[n], 4*mib, 5*mib, 9)
	}
	wantSaid(a, 0, fmt.Sprintf("r0.wal has %d bytes now", 3*mib), "resize", "r0.wal")
	wal = append(wal, make([]byte, mib)...)
	fillDevice(a, "r0.wal", wal, 1, 2)
	load.finish()
	wantSaid(a, 0, fmt.Sprintf("r0 has %d bytes now", 5*mib), "resize", "r0")
	image = append(image, make([]byte, mib)...)
	fillDevice(a, "r0", image, 4, 3)
	for _, n := range []*Node{b, c} {
		n.Primary()
		wantDevice(n, "r0", image)
		wantDevice(n, "r0.wal", wal)
	}

	Settle(c, b)
	b.Adm("down", "r0")
	wantSaid(b, 1, "does not have the content", "set-disk", "r0", "wal="+b.Disk("empty", 3*mib))
	for word, old := range map[string]string{"wal=": wals[b], "": disks[b]} {
		if err := os.WriteFile(old+".copy", readFile(t, old), 0o600); err != nil {
			t.Fatal(err)
		}
		b.Adm("set-disk", "r0", word+old+".copy")
	}
	wals[b], disks[b] = wals[b]+".copy", disks[b]+".copy"
	b.Adm("up", "r0")

	client := c.dial("r0.wal")
	wantSaid(c, 1, "r0.wal is in use", "remove-volume", "r0", "wal")
	client.Close()
	fillDevice(c, "r0.wal", wal, 2, 4)
	wantSaid(c, 0, "removed volume r0.wal", "remove-volume", "r0", "wal")
	wantSaid(c, 0, "no volume wal any more", "remove-volume", "r0", "wal")
	fillDevice(c, "r0", image, 0, 5)
	equalDisks(t, image, c, disks)
	for n, disk := range wals {
		if !bytes.Equal(readFile(t, disk), wal) {
			t.Errorf("the disk of the removed volume on %s does not have all that was written", n.Name)
		}
	}
}

// TestVolumesInEmergencyMode: writes that bypass the log reach the right disks, also across a crash. The secondary keeps
// the earlier state of all volumes until a sync brings those writes.
func TestVolumesInEmergencyMode(t *testing.T) {
	testutil.Long(t)
	x := firstNodes(t, 2, 2, "--emergency-hold", "500ms")
	a, b := x.Nodes[0], x.Nodes[1]
	image, disks := replicate(a, b, 4*mib)
	wal, walOfB := make([]byte, 2*mib), b.Disk("wal", 2*mib)
	a.Adm("add-volume", "r0", "wal", a.Disk("wal", 2*mib))
	b.Adm("add-volume", "--watch", "r0", "wal", walOfB)
	fillDevice(a, "r0.wal", wal, 0, 1)
	Settle(a, b)
	earlier := slices.Concat(image, wal)

	a.Adm("set-emergency-limit", "r0", "99")
	a.WaitView("is-emergency", "1")
	fillDevice(a, "r0", image, 3, 2)
	fillDevice(a, "r0.wal", wal, 1, 3)
	a.Kill()
	a.Start()
	a.Adm("set-emergency-limit", "r0", "0")
	a.WaitView("is-emergency", "0")
	a.Primary()
	fillDevice(a, "r0.wal", wal, 0, 4)
	a.Adm("wait-cluster")
	if !bytes.Equal(slices.Concat(readFile(t, disks[b]), readFile(t, walOfB)), earlier) {
		t.Fatal("the secondary has writes from after the gap")
	}
	b.Adm("invalidate", "r0", "--watch")
	b.Primary()
	wantDevice(b, "r0", image)
	wantDevice(b, "r0.wal", wal)
}

// TestVolumeFromResource: a resource becomes a volume without a copy. The command is interrupted before each of its
// batches in turn, and repeated.
func TestVolumeFromResource(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	x := NewCluster(t, 2)
	a, b := x.Nodes[0], x.Nodes[1]
	replicate(a, b, mib)
	b.Adm("pause-sync", "r0")
	images := map[string][]byte{}
	for batches, finished := 0, false; !finished; batches++ {
		name, image := fmt.Sprint("v", batches), make([]byte, mib)
		a.Adm("create-resource", name, a.Disk(name, mib))
		a.Adm("wait-resource", name, "is-device")
		args := []string{"add-volume", "r0", name, "--from-resource", name}
		if batches == 0 {
			wantSaid(a, 1, "its members are hosta hostb, but those of v0 are hosta", args...)
		}
		b.Adm("join-resource", "--watch", name, b.Disk(name, mib))
		fillDevice(a, name, image, 0, byte(batches+1))
		cmd := a.Marsadm(context.Background(), append(args, "--singlestep", "--timeout=60")...)
		cmd.Stdin = strings.NewReader(strings.Repeat("\n", batches))
		out, err := cmd.CombinedOutput()
		if finished = err == nil; finished && batches < 5 {
			t.Fatalf("the command was not interrupted after %d batches: %s", batches, out)
		}
		wantSaid(a, 0, "volume r0."+name, args...)
		if size := a.Link("resource-" + name + "/size"); size != "" {
			t.Errorf("resource %s still has the size %s", name, size)
		}
		images["r0."+name] = image
	}
	b.WaitFor("has all volumes", func() bool { return b.Res("actual-hostb/replica-size") == a.Res("size") })
	b.Primary()
	for device, image := range images {
		wantDevice(b, device, image)
	}
}

// TestVolumesWithReleasedMember: add-volume is refused while a released version is a member. Such a node that joins later
// gets no data. After a restart it does not open its disk.
func TestVolumesWithReleasedMember(t *testing.T) {
	testutil.Long(t)
	for _, version := range olderReleases {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			x := NewCluster(t, 2)
			a, b := x.Nodes[0], x.Nodes[1]
			image, _ := replicate(a, b, 2*mib)
			b.Stop()
			b.Bin = releasedBin(t, version)
			b.Start()
			wantSaid(a, 1, "knows no volumes, runs on hostb", "add-volume", "--force", "r0", "wal", "1M")
			b.Adm("down", "r0")
			b.Adm("leave-resource", "r0")
			a.Adm("add-volume", "r0", "wal", "1M")
			fillDevice(a, "r0", image, 0, 1)
			fillDevice(a, "r0.wal", make([]byte, mib), 0, 2)

			// A marsd that has run since the resource had one volume keeps the size of that time.
			disk := b.RandomDisk("second", 4*mib)
			before := readFile(t, disk)
			b.Adm("join-resource", "r0", disk)
			b.WaitFor("gets no log", func() bool { return strings.Contains(b.Log(), "has further volumes") })
			if out, errs, code := b.Try("--timeout=5", "primary", "r0"); code == 0 {
				t.Fatalf("the released version has become primary: %s%s", out, errs)
			}
			b.Adm("down", "r0")
			if !bytes.Equal(readFile(t, disk), before) {
				t.Error("the released version has copied or replayed data")
			}
			b.Adm("leave-resource", "r0")

			b.Stop()
			b.Start()
			before = readFile(t, disk)
			b.Adm("join-resource", "r0", disk)
			b.WaitFor("refuses to open its disk", func() bool { return strings.Contains(b.Res("actual-hostb/msg-err-attach"), "has no size link") })
			if !bytes.Equal(readFile(t, disk), before) {
				t.Error("the released version has written to its disk")
			}
			wantDevice(a, "r0", image)
		})
	}
}
