//go:build e2e

package rig

import (
	"bytes"
	"fmt"
	"os/exec"
	"testing"
)

// Trio is hosta, the primary of r0, with the replicas hostb and hostc.
type Trio struct {
	*Cluster
	A, B, C *Node
	Image   []byte // what the device has to contain
	Disks   map[*Node]string
}

// NewTrio starts three nodes that replicate r0, with A as the primary.
func NewTrio(t *testing.T, opts ...Option) *Trio {
	x := &Trio{Cluster: NewCluster(t, 3, opts...)}
	x.A = x.Nodes[0]
	x.B = x.Nodes[1]
	x.C = x.Nodes[2]
	x.Image, x.Disks = Replicate(x.A, x.B, 4*MiB)
	x.Disks[x.C] = x.C.Disk("disk", 4*MiB)
	x.C.JoinResource(x.Disks[x.C])
	return x
}

// Fill lets qemu write and flush MiB number n of the device of a node.
func (x *Trio) Fill(on *Node, n int, pattern byte) {
	x.T.Helper()
	cmd := exec.Command("qemu-io", "-f", "raw", "-c", fmt.Sprintf("write -P %d %dM 1M", pattern, n), "-c", "flush", on.URI("r0"))
	if out, err := cmd.CombinedOutput(); err != nil {
		x.T.Fatalf("qemu-io: %v: %s", err, out)
	}
	copy(x.Image[n*MiB:], bytes.Repeat([]byte{pattern}, MiB))
}
