package e2e

import (
	"bytes"
	"os"
	"strings"
	"syscall"
	"testing"

	"mars/internal/testkit/testutil"
)

// snapshot copies /mars and the disk of a stopped node, and returns a function that restores both.
func (n *Node) snapshot(disk string) (restore func()) {
	n.t.Helper()
	back := keepTree(n, "snapshot")
	tool(n.t, "cp", "-a", "--sparse=always", disk, disk+".snapshot")
	return func() {
		n.t.Helper()
		back()
		tool(n.t, "cp", "-a", "--sparse=always", disk+".snapshot", disk)
	}
}

// blocks returns the first byte of each of the first n blocks.
func blocks(content []byte, n int) string {
	var b strings.Builder
	for i := range n {
		b.WriteByte(content[i*4096])
	}
	return b.String()
}

// TestSecondaryRestored: /mars and the disk of a secondary were restored from a snapshot, and marsd is killed again
// after it has contacted its peers. Replay must continue at the position of the restored disk, not at the newer one
// that the peers remember.
func TestSecondaryRestored(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 4 * mib
	c := NewCluster(t, 2, WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	a.CreateResource(a.Disk("disk", size))
	disk := b.Disk("disk", size)
	b.JoinResource(disk)
	writeAt(t, a, 0, 'A')
	Settle(a, b)
	b.Stop()
	restore := b.snapshot(disk)
	b.Start()
	writeAt(t, a, 4096, 'B')
	Settle(a, b)
	remembered := b.Res("replay-hostb")
	a.WaitFor("knows the position of hostb", func() bool { return a.Res("replay-hostb") == remembered })
	b.Kill()
	restore()

	// At the first start the disk is locked by another program.
	f, err := os.OpenFile(disk, os.O_RDWR, 0)
	if err == nil {
		err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b.Start()
	b.WaitFor("has connected to its peer", func() bool { return strings.Count(b.Log(), "connected to peer") > 2 })
	b.WaitFor("cannot open the disk", func() bool { return strings.Contains(b.Res("actual-hostb/msg-err-transition"), "attach") })
	a.WaitFor("receives the older position", func() bool { return a.Res("replay-hostb") != remembered })
	b.Kill()
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	b.Start()
	writeAt(t, a, 8192, 'C')
	Settle(a, b)
	b.WaitView("is-consistent", "1")
	b.Adm("primary", "r0")
	b.Adm("wait-resource", "r0", "is-device")
	if got := blocks(b.content("r0"), 3); got != "ABC" {
		t.Errorf("the first blocks on the restored secondary are %q, want ABC", got)
	}
}

// TestPrimaryRestored: /mars and the disk of the primary were restored from a snapshot while the secondary was down.
// The primary writes a log whose name the secondary already has with other content. Both report a split brain, and the
// advised command makes the disks equal.
func TestPrimaryRestored(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 4 * mib
	c := NewCluster(t, 2, WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	disk := a.Disk("disk", size)
	a.CreateResource(disk)
	b.JoinResource(b.Disk("disk", size))
	writeAt(t, a, 0, 'A')
	Settle(a, b)
	a.Stop()
	restore := a.snapshot(disk)
	a.Start()
	a.Adm("wait-resource", "r0", "is-device")
	writeAt(t, a, 4096, 'B')
	writeAt(t, a, 8192, 'B')
	Settle(a, b)
	a.Kill()
	b.Stop()
	restore()
	a.Start()
	a.Adm("--timeout=60", "wait-resource", "r0", "is-device")
	writeAt(t, a, 4096, 'C')
	writeAt(t, a, 12288, 'C')
	writeAt(t, a, 16384, 'C')
	b.Start()
	for _, n := range []*Node{a, b} {
		n.WaitFor("reports the split brain", func() bool { return n.View("is-split-brain", "r0") == "1" })
		n.explains("split brain", "marsadm invalidate r0")
	}
	b.Adm("invalidate", "r0")
	b.WaitView("is-consistent", "1")
	Settle(a, b)
	want := a.content("r0")
	b.Adm("primary", "r0")
	b.Adm("wait-resource", "r0", "is-device")
	if got := b.content("r0"); !bytes.Equal(got, want) || blocks(got, 5) != "AC\x00CC" {
		t.Errorf("the first blocks on hostb are %q, want those of hosta: %q", blocks(got, 5), blocks(want, 5))
	}
}
