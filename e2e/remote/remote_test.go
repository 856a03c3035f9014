//go:build e2e

package remote

import (
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// anyPause lets a live handover succeed on a busy machine.
const anyPause = "--max-pause=20s"

// threeNodes returns the primary of r0, a secondary, and a node without a replica. r0 has one MiB of zeroes.
func threeNodes(t *testing.T) (a, b, c *rig.Node) {
	testutil.Program(t, "qemu-io")
	nodes := rig.FirstNodes(t, 3, 3).Nodes
	rig.Replicate(nodes[0], nodes[1], rig.MiB)
	return nodes[0], nodes[1], nodes[2]
}

// qemuOn connects QEMU to a device. Without options it does not reconnect.
func qemuOn(n *rig.Node, device, options string) *rig.QemuIO {
	q := rig.OpenQemuIO(n.T, "file.server.type=unix,file.server.path="+n.Socket(device)+",file.export="+device+options)
	n.T.Cleanup(func() { _ = q.Cmd.Process.Kill() }) // after a failure it can wait for a primary
	return q
}

// TestOpenDevice: QEMU uses two volumes on a node without a replica, and keeps its connections while the role moves.
func TestOpenDevice(t *testing.T) {
	a, b, c := threeNodes(t)
	a.Adm("add-volume", "r0", "wal", a.Disk("wal", rig.MiB))
	b.Adm("add-volume", "--watch", "r0", "wal", b.Disk("wal", rig.MiB))
	rig.WantSaid(c, 0, "r0 is open on hostc", "open-device", "r0")
	data, wal := qemuOn(c, "r0", ""), qemuOn(c, "r0.wal", "")
	data.Works(c, "write -P 65 0 4k")
	wal.Works(c, "write -P 97 0 4k")
	rig.WantSaid(b, 1, "open on hostc", "open-device", "r0")
	rig.WantSaid(b, 1, "open on hostc", "primary", "r0")

	rig.WantSaid(b, 0, "hostb is primary", "primary", "r0", "--live", anyPause)
	data.Works(c, "read -P 65 0 4k")
	wal.Works(c, "read -P 97 0 4k")
	data.Works(c, "write -P 66 4k 4k")
	data.Quit()
	rig.WantSaid(c, 1, "in use on hostc", "close-device", "r0")
	wal.Works(c, "write -P 98 4k 4k")
	wal.Quit()

	c.Adm("close-device", "r0")
	if rig.Exists(c.Socket("r0")) || rig.Exists(c.Socket("r0.wal")) {
		t.Error("a socket has stayed after close-device")
	}
	rig.WriteAt(t, b, 8192, 'C')
	a.Serves("ABC")
	if got := rig.Blocks(a.Content("r0.wal"), 2); got != "ab" {
		t.Errorf("the first blocks of r0.wal are %q", got)
	}
}

// TestDisklessClientSurvivesFailover: in mode sync, a writer on a third node loses no answered write when the primary dies.
func TestDisklessClientSurvivesFailover(t *testing.T) {
	testutil.Long(t)
	a, b, c := threeNodes(t)
	a.Adm("set-sync-mode", "r0", "sync")
	c.Adm("open-device", "r0")
	image := make([]byte, rig.MiB)
	load := rig.StartLoadOn(c, "r0", image, 10*time.Millisecond)
	load.More(c, 40)
	a.Kill()
	b.Failover("", "r0")
	b.Adm("set-sync-mode", "r0", "async") // no member is left to confirm
	load.More(c, 40)
	load.Finish()
	rig.WantDevice(c, "r0", image)
	rig.WantDevice(b, "r0", image)
}

// TestStaleDisklessClient: after a failover that has lost a flushed write, the device gives errors until it is closed.
func TestStaleDisklessClient(t *testing.T) {
	testutil.Long(t)
	a, b, c := threeNodes(t)
	c.Adm("open-device", "r0")
	vm := qemuOn(c, "r0", "")
	vm.Works(c, "write -f -P 1 0 4k")
	rig.Settle(a, b)
	b.PauseFetch()
	vm.Works(c, "write -f -P 2 0 4k")
	a.Kill()
	b.Failover("", "r0", "--yes")
	vm.IsRefused(c)
	vm.Quit()
	if out, err := rig.TryTool(t, "qemu-io", "-f", "raw", "-c", "read 0 4k", c.URI("r0")); err == nil {
		t.Errorf("a new client reads the stale device: %s", out)
	}
	c.WaitFor("reports the stale device", func() bool { return strings.Contains(c.Res("opened-hostc"), `"stale":true`) })
	rig.WantSaid(c, 1, "close-device r0", "open-device", "r0")

	c.Adm("close-device", "r0")
	c.Adm("open-device", "r0")
	vm = qemuOn(c, "r0", "")
	vm.Works(c, "read -P 1 0 4k")
	vm.Works(c, "write -f -P 3 0 4k")
}

// TestDisklessClientRestarts: a client keeps its connection while the marsd of its node reloads, and reconnects after a kill.
func TestDisklessClientRestarts(t *testing.T) {
	testutil.Long(t)
	a, b, c := threeNodes(t)
	for _, n := range []*rig.Node{b, c} {
		image := a.Content("r0")
		a.Adm("wait-umount", "r0")
		n.Adm("open-device", "r0")
		load := rig.StartLoadOn(n, "r0", image, 10*time.Millisecond)
		load.More(n, 20)
		n.Reload()
		load.More(n, 20)
		load.Finish()
		rig.WantDevice(n, "r0", image)

		vm := qemuOn(n, "r0", ",file.reconnect-delay=60")
		vm.Works(n, "write -P 1 0 4k")
		n.Kill()
		n.Start()
		vm.Works(n, "read -P 1 0 4k")
		vm.Works(n, "write -P 65 0 4k")
		vm.Quit()
		n.Adm("close-device", "r0")
		a.Serves("A")
	}
}
