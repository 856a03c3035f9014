//go:build e2e

package vmtest

import (
	"testing"

	"mars/internal/testkit/testutil"
)

// Scripts for onDevice about the settings that the kernel keeps for the number of a device.
const (
	inQueue        = "cd /sys/block/$(basename $(readlink $dev))/queue; "
	showSettings   = inQueue + "readlink $dev; grep . ../ro write_cache iostats discard_max_bytes"
	changeSettings = inQueue + "blockdev --setro $dev; echo write through >write_cache; echo 0 >iostats; echo 4096 >discard_max_bytes"
)

// TestFreshDevice: a device has no settings of its predecessor, and is read-only exactly as long as its opening is.
func TestFreshDevice(t *testing.T) {
	n := NewPrimary(t, 8*mib)
	n.checkFreshSettings()
	n.checkReadOnlyAttachment()
}

// TestFreshFuseDevice is TestFreshDevice for attach-fuse.
func TestFreshFuseDevice(t *testing.T) {
	n := newFusePrimary(t)
	n.checkFreshSettings()
	n.checkReadOnlyAttachment()
}

// newFusePrimary is NewPrimary with a device of attach-fuse, for a test of the tier soak.
func newFusePrimary(t *testing.T) *Node {
	t.Helper()
	testutil.Soak(t)
	testutil.Program(t, "nbdfuse")
	n := NewNode(t, "hosta", 8*mib, WithProgram("nbdfuse"))
	n.Sh("modprobe loop; test -e /dev/fuse || modprobe fuse")
	n.MakeFusePrimary()
	return n
}

func (n *Node) checkFreshSettings() {
	fresh := n.onDevice(showSettings)
	n.onDevice(changeSettings)
	n.waitUsers(noUsers)
	n.Adm("secondary", "r0")
	n.WaitNoDevice()
	n.Adm("primary", "r0")
	n.WaitDevice()
	if got := n.onDevice(showSettings); got != fresh {
		n.t.Fatalf("the next device has\n%swant\n%s", got, fresh)
	}
}

// checkReadOnlyAttachment does not wait for the device after a command, because a script does not either.
func (n *Node) checkReadOnlyAttachment() {
	const write = "dd if=/dev/zero of=$dev bs=4096 count=1 oflag=direct conv=fsync"
	const isReadOnly = "test $(blockdev --getro $dev) = 1; dd if=$dev of=/dev/null bs=4096 count=1 iflag=direct"
	n.waitUsers(noUsers)
	n.Adm("open-device", "r0", "--read-only")
	n.onDevice(isReadOnly)

	n.KillMarsd()
	n.StartMarsd()
	n.WaitDevice()
	n.onDevice(isReadOnly)

	n.Adm("close-device", "r0")
	n.onDevice("test -b $dev; " + write)
}
