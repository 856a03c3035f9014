//go:build e2e

package vmtest

import (
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// TestMachine: a machine boots and runs commands. A power cut clears its memory and keeps its disks.
func TestMachine(t *testing.T) {
	v := NewVM(t, "m")
	v.Disk("d", 64*mib)
	v.Boot()
	t.Log(v.Run("/bin/busybox", "uname", "-a"))
	v.Sh(`mkfs.ext4 -q -F /dev/disk/d; mount -t ext4 /dev/disk/d /mnt; echo durable > /mnt/a; sync; sysctl -w vm.dirty_writeback_centisecs=0; echo lost > /mnt/b`)
	v.PowerCut()
	v.Boot()
	v.Sh("mount -t ext4 /dev/disk/d /mnt")
	if got := string(v.Read("/mnt/a")); got != "durable\n" {
		t.Errorf("read %q", got)
	}
	if v.Exists("/mnt/b") {
		t.Error("what was never synced has survived the power cut: it loses nothing")
	}
	v.Sh("umount /mnt")
	v.PowerOff()
}

// TestCable: two machines reach each other over a cable.
func TestCable(t *testing.T) {
	testutil.Soak(t)
	c := NewCable(t)
	a, b := NewVM(t, "a", WithCable(c, 1), WithMemory(512)), NewVM(t, "b", WithCable(c, 2), WithMemory(512))
	a.Boot()
	b.Boot()
	if out := a.Run("/bin/busybox", "ping", "-c", "3", "-w", "20", "10.77.0.2"); !strings.Contains(out, " 0% packet loss") {
		t.Error(out)
	}
	b.PowerCut()
	if r := a.Try(stepLimit, "/bin/busybox", "ping", "-c", "1", "-w", "2", "10.77.0.2"); r.Code == 0 {
		t.Error("a machine without power answers")
	}
	b.Boot()
	a.Run("/bin/busybox", "ping", "-c", "1", "-w", "20", "10.77.0.2")
}
