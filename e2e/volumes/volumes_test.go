//go:build e2e

package volumes

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestVolumeLife: a volume is added under load, copied, joined, enlarged, moved to another path and removed. Each member
// serves all that was written.
func TestVolumeLife(t *testing.T) {
	testutil.Program(t, "qemu-io")
	t.Parallel()
	x := rig.NewCluster(t, 3)
	a, b, c := x.Nodes[0], x.Nodes[1], x.Nodes[2]
	image, disks := rig.Replicate(a, b, 4*rig.MiB)
	wals := map[*rig.Node]string{a: a.RandomDisk("wal", 2*rig.MiB), b: b.Disk("wal", 2*rig.MiB), c: c.Disk("wal", 2*rig.MiB)}
	wal := rig.ReadFile(t, wals[a])

	load := rig.StartLoadOn(a, "r0", image, time.Millisecond)
	rig.WantSaid(a, 0, "on hostb: marsadm add-volume r0 wal DISK", "add-volume", "r0", "wal", wals[a])
	rig.WantSaid(a, 0, "exists already", "add-volume", "r0", "wal", wals[a])
	rig.FillDevice(a, "r0.wal", wal, 0, 1)
	rig.WantSaid(a, 1, "hostb has no disk for the volume wal", "resize", "r0.wal")
	rig.WantSaid(b, 0, "hostb lacks the volume r0.wal", "snapshot", "r0", "--yes", "--", "sh", "-c", `test -z "$MARS_VOLUMES" && nbdcopy "$MARS_URI" null:`)
	rig.WantSaid(b, 0, "r0 is complete on hostb", "add-volume", "--watch", "r0", "wal", wals[b])
	disks[c] = c.Disk("disk", 4*rig.MiB)
	rig.WantSaid(c, 1, "no disk is named for its volume wal", "join-resource", "r0", disks[c])
	rig.WantSaid(c, 0, "r0 is complete on hostc", "join-resource", "--watch", "r0", disks[c], "wal="+wals[c])

	for n := range wals {
		rig.GrowDisk(t, wals[n], 2*rig.MiB, 3*rig.MiB, 9)
		rig.GrowDisk(t, disks[n], 4*rig.MiB, 5*rig.MiB, 9)
	}
	rig.WantSaid(a, 0, fmt.Sprintf("r0.wal has %d bytes now", 3*rig.MiB), "resize", "r0.wal")
	wal = append(wal, make([]byte, rig.MiB)...)
	rig.FillDevice(a, "r0.wal", wal, 1, 2)
	load.Finish()
	rig.WantSaid(a, 0, fmt.Sprintf("r0 has %d bytes now", 5*rig.MiB), "resize", "r0")
	image = append(image, make([]byte, rig.MiB)...)
	rig.FillDevice(a, "r0", image, 4, 3)
	for _, n := range []*rig.Node{b, c} {
		n.Primary()
		rig.WantDevice(n, "r0", image)
		rig.WantDevice(n, "r0.wal", wal)
	}

	rig.Settle(c, b)
	b.Adm("down", "r0")
	rig.WantSaid(b, 1, "does not have the content", "set-disk", "r0", "wal="+b.Disk("empty", 3*rig.MiB))
	for word, old := range map[string]string{"wal=": wals[b], "": disks[b]} {
		if err := os.WriteFile(old+".copy", rig.ReadFile(t, old), 0o600); err != nil {
			t.Fatal(err)
		}
		b.Adm("set-disk", "r0", word+old+".copy")
	}
	wals[b], disks[b] = wals[b]+".copy", disks[b]+".copy"
	b.Adm("up", "r0")

	client := c.Dial("r0.wal")
	rig.WantSaid(c, 1, "r0.wal is in use", "remove-volume", "r0", "wal")
	client.Close()
	rig.FillDevice(c, "r0.wal", wal, 2, 4)
	rig.WantSaid(c, 0, "removed volume r0.wal", "remove-volume", "r0", "wal")
	rig.WantSaid(c, 0, "no volume wal any more", "remove-volume", "r0", "wal")
	rig.FillDevice(c, "r0", image, 0, 5)
	rig.EqualDisks(t, image, c, disks)
	for n, disk := range wals {
		if !bytes.Equal(rig.ReadFile(t, disk), wal) {
			t.Errorf("the disk of the removed volume on %s does not have all that was written", n.Name)
		}
	}
}

// TestVolumesInEmergencyMode: writes that bypass the log reach the right disks, also across a crash. The secondary keeps
// the earlier state of all volumes until a sync brings those writes.
func TestVolumesInEmergencyMode(t *testing.T) {
	testutil.Long(t)
	x := rig.FirstNodes(t, 2, 2, "--emergency-hold", "500ms")
	a, b := x.Nodes[0], x.Nodes[1]
	image, disks := rig.Replicate(a, b, 4*rig.MiB)
	wal, walOfB := make([]byte, 2*rig.MiB), b.Disk("wal", 2*rig.MiB)
	a.Adm("add-volume", "r0", "wal", a.Disk("wal", 2*rig.MiB))
	b.Adm("add-volume", "--watch", "r0", "wal", walOfB)
	rig.FillDevice(a, "r0.wal", wal, 0, 1)
	rig.Settle(a, b)
	earlier := slices.Concat(image, wal)
	a.ResyncByHand()

	a.Adm("set-emergency-limit", "r0", "99")
	a.WaitUnlogged()
	rig.FillDevice(a, "r0", image, 3, 2)
	rig.FillDevice(a, "r0.wal", wal, 1, 3)
	a.Kill()
	a.Start()
	a.Adm("set-emergency-limit", "r0", "0")
	a.WaitView("is-emergency", "0")
	a.Primary()
	rig.FillDevice(a, "r0.wal", wal, 0, 4)
	a.Adm("wait-cluster")
	if !bytes.Equal(slices.Concat(rig.ReadFile(t, disks[b]), rig.ReadFile(t, walOfB)), earlier) {
		t.Fatal("the secondary has writes from after the gap")
	}
	b.Adm("invalidate", "r0", "--watch")
	b.Primary()
	rig.WantDevice(b, "r0", image)
	rig.WantDevice(b, "r0.wal", wal)
}

// TestVolumeFromResource: a resource becomes a volume without a copy. The command is interrupted before each of its
// batches in turn, and repeated.
func TestVolumeFromResource(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	x := rig.NewCluster(t, 2)
	a, b := x.Nodes[0], x.Nodes[1]
	rig.Replicate(a, b, rig.MiB)
	b.Adm("pause-sync", "r0")
	images := map[string][]byte{}
	for batches, finished := 0, false; !finished; batches++ {
		name, image := fmt.Sprint("v", batches), make([]byte, rig.MiB)
		a.Adm("create-resource", name, a.Disk(name, rig.MiB))
		a.Adm("wait-resource", name, "is-device")
		args := []string{"add-volume", "r0", name, "--from-resource", name}
		if batches == 0 {
			rig.WantSaid(a, 1, "its members are hosta hostb, but those of v0 are hosta", args...)
		}
		b.Adm("join-resource", "--watch", name, b.Disk(name, rig.MiB))
		rig.FillDevice(a, name, image, 0, byte(batches+1))
		cmd := a.Marsadm(context.Background(), append(args, "--singlestep", "--timeout=60")...)
		cmd.Stdin = strings.NewReader(strings.Repeat("\n", batches))
		out, err := cmd.CombinedOutput()
		if finished = err == nil; finished && batches < 5 {
			t.Fatalf("the command was not interrupted after %d batches: %s", batches, out)
		}
		rig.WantSaid(a, 0, "volume r0."+name, args...)
		if size := a.Link("resource-" + name + "/size"); size != "" {
			t.Errorf("resource %s still has the size %s", name, size)
		}
		images["r0."+name] = image
	}
	b.WaitFor("has all volumes", func() bool { return b.Res("actual-hostb/replica-size") == a.Res("size") })
	b.Primary()
	for device, image := range images {
		rig.WantDevice(b, device, image)
	}
}
