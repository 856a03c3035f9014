//go:build e2e

package rig

import (
	"bytes"
	"math/rand/v2"
	"os"
	"testing"
)

// OwnDisks is a pair of nodes whose disks have the same random content. b has replayed everything.
type OwnDisks struct {
	Cluster *Cluster
	A, B    *Node
	Disk    map[*Node]string
	rnd     *rand.Rand
}

// OwnDiskSize is the size of the disks of OwnDisks.
const OwnDiskSize = 16 * MiB

// NewOwnDisks starts the two nodes and replicates r0.
func NewOwnDisks(t *testing.T, opts ...Option) *OwnDisks {
	c := NewCluster(t, 2, append(opts, WithArgs(FastArgs...))...)
	p := &OwnDisks{Cluster: c, A: c.Nodes[0], B: c.Nodes[1], Disk: make(map[*Node]string), rnd: Seeded(t)}
	for _, n := range c.Nodes {
		p.Disk[n] = n.Disk("disk", OwnDiskSize)
	}
	p.Put(p.Disk[p.A], p.Random())
	p.A.CreateResource(p.Disk[p.A])
	p.B.JoinResource(p.Disk[p.B])
	p.Write(p.A, 0, 64<<10)
	Settle(p.A, p.B)
	return p
}

// Random returns new content for a disk.
func (p *OwnDisks) Random() []byte {
	content := make([]byte, OwnDiskSize)
	for i := range content {
		content[i] = byte(p.rnd.Uint32())
	}
	return content
}

// Put replaces the content of a disk.
func (p *OwnDisks) Put(path string, content []byte) {
	p.A.T.Helper()
	if err := os.WriteFile(path, content, 0o600); err != nil {
		p.A.T.Fatal(err)
	}
}

// Write writes random data to the device.
func (p *OwnDisks) Write(n *Node, off int64, length int) {
	n.T.Helper()
	c := n.Client()
	defer c.Close()
	if err := c.Write(n.T.Context(), p.Random()[:length], off); err != nil {
		n.T.Fatal(err)
	}
	if err := c.Flush(n.T.Context()); err != nil {
		n.T.Fatal(err)
	}
}

// Equal checks that both disks are equal after a further write.
func (p *OwnDisks) Equal(primary, secondary *Node) {
	primary.T.Helper()
	secondary.WaitView("is-consistent", "1")
	p.Write(primary, 1<<20, 4096)
	Settle(primary, secondary)
	primary.WaitView("replay-rest", "0")
	secondary.WaitView("replay-rest", "0")
	primary.Stop()
	secondary.Stop()
	if !bytes.Equal(ReadFile(primary.T, p.Disk[primary]), ReadFile(primary.T, p.Disk[secondary])) {
		primary.T.Error("the disks differ")
	}
}
