package e2e

import (
	"bytes"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// ownDisks is a pair of nodes whose disks have the same random content. b has replayed everything.
type ownDisks struct {
	c    *Cluster
	a, b *Node
	disk map[*Node]string
	rnd  *rand.Rand
}

const ownDiskSize = 16 * mib

func newOwnDisks(t *testing.T, opts ...Option) *ownDisks {
	c := NewCluster(t, 2, append(opts, WithArgs(fastArgs...))...)
	p := &ownDisks{c: c, a: c.Nodes[0], b: c.Nodes[1], disk: make(map[*Node]string), rnd: seeded(t)}
	for _, n := range c.Nodes {
		p.disk[n] = n.Disk("disk", ownDiskSize)
	}
	p.put(p.disk[p.a], p.random())
	p.a.CreateResource(p.disk[p.a])
	p.b.JoinResource(p.disk[p.b])
	p.write(p.a, 0, 64<<10)
	Settle(p.a, p.b)
	return p
}

func (p *ownDisks) random() []byte {
	content := make([]byte, ownDiskSize)
	for i := range content {
		content[i] = byte(p.rnd.Uint32())
	}
	return content
}

func (p *ownDisks) put(path string, content []byte) {
	p.a.t.Helper()
	if err := os.WriteFile(path, content, 0o600); err != nil {
		p.a.t.Fatal(err)
	}
}

// write writes random data to the device.
func (p *ownDisks) write(n *Node, off int64, length int) {
	n.t.Helper()
	c := n.Client()
	defer c.Close()
	if err := c.Write(n.t.Context(), p.random()[:length], off); err != nil {
		n.t.Fatal(err)
	}
	if err := c.Flush(n.t.Context()); err != nil {
		n.t.Fatal(err)
	}
}

// refused checks that the disk of a node is not used, and that why names the command that helps.
func (p *ownDisks) refused(n *Node, command string) {
	n.t.Helper()
	n.WaitFor("does not use the disk", func() bool { return n.Res("actual-"+n.Name+"/msg-err-other-disk") != "" })
	n.WaitView("is-consistent", "0")
	if out := n.Adm("why", "r0"); !strings.Contains(out, "sampled places differ") || !strings.Contains(out, command) {
		n.t.Errorf("why lacks the differing samples or the command %q:\n%s", command, out)
	}
}

// equal checks that both disks are equal after a further write.
func (p *ownDisks) equal(primary, secondary *Node) {
	primary.t.Helper()
	secondary.WaitView("is-consistent", "1")
	p.write(primary, 1<<20, 4096)
	Settle(primary, secondary)
	primary.WaitView("replay-rest", "0")
	secondary.WaitView("replay-rest", "0")
	primary.Stop()
	secondary.Stop()
	if !bytes.Equal(readFile(primary.t, p.disk[primary]), readFile(primary.t, p.disk[secondary])) {
		primary.t.Error("the disks differ")
	}
}

// TestDiskRestored: the disk of a secondary is restored from an older copy while marsd is stopped. marsd does not use
// it until invalidate has synced it.
func TestDiskRestored(t *testing.T) {
	t.Parallel()
	p := newOwnDisks(t)
	p.b.Stop()
	older := readFile(t, p.disk[p.b])
	p.b.Start()
	p.write(p.a, 2<<20, 256<<10)
	Settle(p.a, p.b)
	p.b.Stop()
	p.put(p.disk[p.b], older)
	p.b.Start()
	p.refused(p.b, "marsadm invalidate r0")
	p.b.Adm("invalidate", "r0")
	p.equal(p.a, p.b)
}

// TestDiskExchanged: after a split brain, the disk of the discarded side is replaced by another one with the same path.
// invalidate must compare the whole disk, not only what was written since the fork.
func TestDiskExchanged(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := newOwnDisks(t, WithNetwork())
	p.c.Isolate(p.b)
	p.b.Adm("pause-fetch", "r0")
	p.b.Adm("primary", "r0", "--force")
	p.write(p.b, 0, 4096)
	p.write(p.a, 0, 4096)
	p.c.Heal()
	p.b.WaitView("is-split-brain", "1")
	p.a.Adm("pause-fetch", "r0")
	p.a.Adm("primary", "r0", "--force") // a's data is kept
	p.a.Adm("resume-fetch", "r0")
	p.b.WaitView("is-primary", "0")
	p.b.Adm("down", "r0")
	p.put(p.disk[p.b], p.random())
	if said := p.b.Adm("invalidate", "r0"); !strings.Contains(said, "sampled places differ") {
		t.Errorf("invalidate does not name the differing samples as the reason for a full comparison:\n%s", said)
	}
	p.equal(p.a, p.b)
}

// TestDiskLinkChanged: the link to the disk is changed by hand to another disk. marsd neither uses nor changes that
// disk.
func TestDiskLinkChanged(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	p := newOwnDisks(t)
	other := p.b.Disk("other", ownDiskSize)
	content := p.random()
	p.put(other, content)
	p.b.Stop()
	tool(t, "ln", "-sfn", other, p.b.Root()+"/resource-r0/data-"+p.b.Name)
	p.b.Start()
	p.refused(p.b, "marsadm invalidate r0")
	if !bytes.Equal(readFile(t, other), content) {
		t.Error("marsd has written to the other disk")
	}
	tool(t, "ln", "-sfn", p.disk[p.b], p.b.Root()+"/resource-r0/data-"+p.b.Name)
	p.equal(p.a, p.b)
}
