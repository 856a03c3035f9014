//go:build e2e

package vmtest

import (
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// TestSnapshot: snapshots of a file system under load are devices of the kernel. A writable one has all records that
// were acknowledged before it, and its writes do not reach the resource. A read-only one refuses writes, and has the
// same content after a kill of marsd.
func TestSnapshot(t *testing.T) {
	testutil.Soak(t)
	const old, scratch = device + "@old", device + "@scratch"
	n := NewPrimary(t, smallSize)
	n.MakeFS("ext4")
	w := n.StartWriter()
	w.More(20)
	acked := w.Acked()
	n.Adm("snapshot", "r0", "old")
	n.Adm("snapshot", "r0", "scratch", "--writable")
	const facts = "for d in " + device + " " + old + " " + scratch + "; do blockdev --getro $d; blockdev --getss $d; blockdev --getsize64 $d; done | xargs -n 3"
	got := strings.Split(n.Sh(facts), "\n")
	if len(got) < 3 || got[1] != "1"+got[0][1:] || got[2] != got[0] {
		t.Errorf("read-only flag, block size and size of the resource, a read-only and a writable snapshot: %q", got)
	}
	if r := n.Try(stepLimit, "/bin/busybox", "dd", "if=/dev/zero", "of="+old, "bs=4096", "count=1", "conv=fsync"); r.Code == 0 {
		t.Error("the read-only snapshot has taken a write")
	}
	n.Sh("sha256sum " + old + " > /tmp/sum")
	w.More(20)
	w.Stop()
	n.Umount()

	n.Run("/bin/busybox", "mount", "-t", "ext4", scratch, "/mnt")
	if r := w.verify(acked); r.Code != 0 {
		t.Errorf("the snapshot lacks some of %d records: %s%s", acked, r.Stdout, r.Stderr)
	}
	if r := w.verify(w.Acked()); r.Code == 0 {
		t.Errorf("the snapshot has records that were written after it: %s", r.Stdout)
	}
	n.Sh("rm " + recordsFile + "; sync")
	if r := n.TryAdm("snapshot-delete", "r0", "scratch", "--timeout=3"); r.Code == 0 {
		t.Error("a mounted snapshot was deleted")
	}
	n.Umount()
	n.Adm("snapshot-delete", "r0", "scratch")
	n.WaitFor(waitTimeout, scratch+" is gone", func() bool { return !n.Exists(scratch) })
	n.NoKernelErrors()

	n.KillMarsd()
	n.StartMarsd()
	n.WaitFor(waitTimeout, old+" has its content again", func() bool {
		return n.Try(2*waitTimeout, "/bin/bash", "-c", "echo 3 > /proc/sys/vm/drop_caches; sha256sum -c /tmp/sum").Code == 0
	})
	n.Mount("ext4")
	w.Verify()
	n.Umount()
	n.CheckFS("ext4")
}

// trySnapshotRule checks that the UUID of a file system leads to the resource, not to its snapshot. The udev rule must
// be installed. It overwrites r0.
func (n *Node) trySnapshotRule() {
	n.t.Helper()
	const uuid = "6d617273-0000-4000-8000-000000000001"
	const byUUID = "/dev/disk/by-uuid/" + uuid
	n.Run("/bin/mkfs.ext4", "-q", "-F", "-U", uuid, device)
	n.Adm("snapshot", "r0", "old")
	n.WaitFor(waitTimeout, "the snapshot has its name", func() bool { return n.Exists(byMars + "@old") })
	n.Run("/bin/udevadm", "settle")
	if links := n.Run("/bin/udevadm", "info", "--query=symlink", device+"@old"); strings.Contains(links, uuid) {
		n.t.Errorf("the snapshot has the links %s", links)
	}
	if driver() == "ublk" || n.Exists(byUUID) { // older versions of udev do not look into NBD devices
		n.Sh("test $(readlink -f " + byUUID + ") = $(readlink -f " + device + ")")
	}
	// marsd refuses while udev reads the device, or if its check for users takes more than some seconds.
	n.WaitFor(waitTimeout, "the snapshot is deleted", func() bool { return n.TryAdm("snapshot-delete", "r0", "old").Code == 0 })
	n.WaitFor(waitTimeout, "the name of the snapshot is gone", func() bool { return !n.Exists(byMars + "@old") })
}
