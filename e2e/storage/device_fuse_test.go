//go:build e2e

package storage

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestAttachFuse: marsadm attach-fuse creates the block device /dev/mars/RESOURCE without an NBD driver. A file system
// on it can be mounted and blocks a handover while it is mounted. After a handover the device is on the new primary,
// with the same data. After kill -9 a new marsd removes the old device.
func TestAttachFuse(t *testing.T) {
	rig.NeedBlockLayer(t)
	t.Parallel()
	c := rig.NewCluster(t, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	for _, n := range c.Nodes {
		n.Stop()
		n.Args = append(n.Args, "--dev-dir", n.Path("dev"))
		n.Start()
	}
	t.Cleanup(func() { rig.ClearFuse(a); rig.ClearFuse(b) })
	const size = 64 << 20
	a.CreateResource(a.Disk("disk", size))
	b.JoinResource(b.Disk("disk", size))
	a.Adm("attach-fuse", "r0")
	b.Adm("attach-fuse", "r0") // takes effect when b becomes primary
	dev := a.Path("dev/r0")
	content := bytes.Repeat([]byte("on the planet mars\n"), 50000)
	mnt := t.TempDir()
	rig.Tool(t, "mkfs.ext4", "-q", "-F", dev)
	rig.Tool(t, "mount", "-t", "ext4", dev, mnt)
	mounted := true
	t.Cleanup(func() {
		if mounted {
			testutil.Unmount(t, mnt)
		}
	})
	if _, errs, code := a.Try("secondary", "r0", "--timeout=20"); code != 1 || !strings.Contains(errs, mnt) || a.Res("primary") != a.Name {
		t.Fatalf("secondary right after mount: exit code %d, want 1, the mount point and an unchanged role: %s", code, errs)
	}
	if err := os.WriteFile(filepath.Join(mnt, "file"), content, 0o600); err != nil {
		t.Fatal(err)
	}
	rig.Tool(t, "sync", "-f", mnt)

	// While the device is mounted, it cannot be removed, and the error names the mount point, even right after
	// mounting.
	if _, errs, code := a.Try("detach-fuse", "r0"); code != 1 || !strings.Contains(errs, mnt) {
		t.Errorf("detach-fuse of a mounted device: exit code %d, want 1 and the mount point %s: %s", code, mnt, errs)
	}
	if _, errs, code := b.Try("primary", "r0", "--timeout=3"); code == 0 || b.Link("resource-r0/actual-"+b.Name+"/is-primary") == "1" {
		t.Errorf("handover of a mounted device: exit code %d, want an error: %s", code, errs)
	}
	if got, err := os.ReadFile(filepath.Join(mnt, "file")); err != nil || !bytes.Equal(got, content) {
		t.Errorf("the file differs after the rejected commands (%v)", err)
	}
	// The name of the device disappears while the other node is designated, so that no client opens it, and then returns.
	there := func() bool { _, err := os.Lstat(dev); return err == nil }
	rig.Tool(t, "ln", "-sfn", b.Name, filepath.Join(a.Root(), "resource-r0/primary"))
	a.WaitFor("has removed the name of the device", func() bool { return !there() })
	rig.Tool(t, "ln", "-sfn", a.Name, filepath.Join(a.Root(), "resource-r0/primary"))
	a.WaitFor("has created the name of the device again", there)
	testutil.Unmount(t, mnt)
	mounted = false

	// The size of the device stays as it was created. resize names the commands that replace it.
	for _, n := range c.Nodes {
		if err := os.Truncate(n.Path("disk"), 2*size); err != nil {
			t.Fatal(err)
		}
	}
	a.WaitFor("all disks have grown", func() bool {
		return a.Res("actsize-"+a.Name) == fmt.Sprint(2*size) && a.Res("actsize-"+b.Name) == fmt.Sprint(2*size)
	})
	_, said, code := a.Try("resize", "r0")
	again := "marsadm detach-fuse r0; marsadm attach-fuse r0"
	if code != 0 || !strings.Contains(said, again) {
		t.Errorf("resize: exit code %d, want 0 and the advice to attach the device again: %s", code, said)
	}
	a.Adm("detach-fuse", "r0")
	a.Adm("attach-fuse", "r0")
	if _, said, code = a.Try("resize", "r0"); code != 0 || strings.Contains(said, again) {
		t.Errorf("resize with a new device: exit code %d, want 0 without that advice: %s", code, said)
	}
	b.WaitView("is-consistent", "1")

	a.Adm("detach-fuse", "r0")
	if _, err := os.Lstat(dev); !os.IsNotExist(err) {
		t.Errorf("the device exists after detach-fuse (%v)", err)
	}
	b.Primary()
	other := b.Path("dev/r0")
	b.WaitFor("has a block device", func() bool { _, err := os.Stat(other); return err == nil })
	rig.Tool(t, "e2fsck", "-f", "-n", other)
	rig.Tool(t, "mount", "-t", "ext4", "-o", "ro", other, mnt)
	mounted = true
	if got, err := os.ReadFile(filepath.Join(mnt, "file")); err != nil || !bytes.Equal(got, content) {
		t.Errorf("the file differs on the other node (%v)", err)
	}
	testutil.Unmount(t, mnt)
	mounted = false

	// A killed marsd leaves a device that returns only errors. The next marsd replaces it.
	b.Kill()
	b.Start()
	b.WaitFor("has a new block device", func() bool { return b.Res("actual-"+b.Name+"/block-device") == other })
	testutil.WaitFor(t, rig.WaitLimit, "the device can be read", func() bool {
		_, err := os.ReadFile("/sys/class/block/" + rig.LinkTarget(other) + "/size")
		return err == nil
	})
	rig.Tool(t, "e2fsck", "-f", "-n", other)
	b.Stop()
	if _, err := os.Lstat(other); !os.IsNotExist(err) {
		t.Errorf("the device exists after marsd has stopped (%v)", err)
	}
}

// TestDetachFuseWithMountedVolume: detach-fuse is refused while any volume is mounted, and all devices stay.
func TestDetachFuseWithMountedVolume(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a := rig.WithDevices(t)
	t.Cleanup(func() { rig.ClearFuse(a) })
	a.CreateResource(a.Disk("disk", rig.MiB))
	a.Adm("add-volume", "r0", "wal", a.Disk("wal", 16*rig.MiB))
	a.Adm("attach-fuse", "r0")
	wantDevices := func(want int) {
		t.Helper()
		if list, _ := filepath.Glob(a.Path("dev/r0*")); len(list) != want {
			t.Errorf("the devices are %q, want %d", list, want)
		}
	}
	point := t.TempDir()
	rig.Tool(t, "mkfs.ext4", "-q", "-F", a.Path("dev/r0.wal"))
	rig.Tool(t, "mount", "-t", "ext4", a.Path("dev/r0.wal"), point)
	if _, errs, code := a.Try("detach-fuse", "r0"); code != 1 || !strings.Contains(errs, point) {
		t.Errorf("exit code %d, want 1 and the mount point: %s", code, errs)
	}
	wantDevices(2)
	testutil.Unmount(t, point)
	a.Adm("detach-fuse", "r0")
	wantDevices(0)
}

// TestDeadFuse: marsd was killed or stopped while a file system on a device of attach-fuse was mounted, and the file
// system gets only I/O errors. view and why report that, also after a reload, and name the commands that repair it.
func TestDeadFuse(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	t.Run("killed", func(t *testing.T) { deadFuse(t, (*rig.Node).Kill) })
	t.Run("stopped", func(t *testing.T) { deadFuse(t, (*rig.Node).Stop) })
}

func deadFuse(t *testing.T, end func(*rig.Node)) {
	t.Parallel()
	a := rig.WithDevices(t)
	a.CreateResource(a.Disk("disk", 16*rig.MiB))
	dev, mnt := a.Path("dev/r0"), rig.MountFuse(a)
	end(a)
	testutil.WaitFor(t, rig.WaitLimit, "the kernel has noticed that the file of nbdfuse fails", func() bool {
		_, err := os.Stat(filepath.Join(a.NBDDir(), "fuse/r0/r0"))
		return err != nil
	})
	a.Start()
	a.WaitFor("has a new device", func() bool { return a.Res("actual-"+a.Name+"/block-device") == dev })
	a.WaitFor("reports the dead device", func() bool { return strings.Contains(a.Adm("why", "r0"), "umount "+mnt+"; mount") })
	a.Reload()
	do := "umount " + mnt + "; mount " + dev + " " + mnt
	for _, command := range []string{"view", "why"} {
		a.WaitFor(command+" names the dead device", func() bool { return strings.Contains(a.Adm(command, "r0"), do) })
	}
	rig.Tool(t, "sh", "-ec", do)
	a.WaitFor("reports no I/O errors", func() bool { return !strings.Contains(a.Adm("why", "r0"), "I/O errors") })
}

// TestFuseFollowsRole: after one attach-fuse the device exists whenever the node is primary, also after a restart.
func TestFuseFollowsRole(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a := rig.WithDevices(t)
	t.Cleanup(func() { rig.ClearFuse(a) })
	a.CreateResource(a.Disk("disk", rig.MiB))
	a.Adm("attach-fuse", "r0")
	there := func() bool { _, err := os.Stat(a.Path("dev/r0")); return err == nil }
	a.Adm("secondary", "r0")
	if there() {
		t.Error("the secondary has a device")
	}
	a.Stop()
	a.Start()
	a.Primary()
	if !there() {
		t.Error("marsadm primary has returned before the device is there")
	}
	a.Stop()
	a.Start()
	a.WaitFor("has the device after a restart", there)
}
