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

// TestFreshDevice: a device has no settings of its predecessor, and is read-only exactly as long as its opening is. That
// holds for the driver of the kernel and for attach-fuse.
func TestFreshDevice(t *testing.T) {
	testutil.Program(t, "nbdfuse")
	n := NewPrimary(t, 8*mib, WithProgram("nbdfuse"))
	n.checkFreshSettings()
	n.checkReadOnlyOpening()

	n.StopMarsd()
	n.Sh("modprobe loop; test -e /dev/fuse || modprobe fuse")
	n.Args = []string{"--block-device", "off"}
	n.StartMarsd()
	n.Adm("attach-fuse", "r0")
	n.WaitDevice()
	n.checkFreshSettings()
	n.checkReadOnlyOpening()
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

// checkReadOnlyOpening does not wait for the device after a command, because a script does not either.
func (n *Node) checkReadOnlyOpening() {
	const isReadOnly = "test $(blockdev --getro $dev) = 1; dd if=$dev of=/dev/null bs=4096 count=1 iflag=direct"
	n.waitUsers(noUsers)
	n.Adm("open-device", "r0", "--read-only")
	n.onDevice(isReadOnly)

	n.KillMarsd()
	n.StartMarsd()
	n.WaitDevice()
	n.onDevice(isReadOnly)

	n.Adm("close-device", "r0")
	n.onDevice("test -b $dev; dd if=/dev/zero of=$dev bs=4096 count=1 oflag=direct conv=fsync")
}
