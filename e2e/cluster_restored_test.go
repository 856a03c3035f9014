package e2e

import (
	"bytes"
	"strings"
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
