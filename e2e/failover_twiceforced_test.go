package e2e

import (
	"testing"

	"mars/internal/testkit/testutil"
)

// TestForcedTwice: after two forced takeovers a node reuses the name of one of its abandoned logs. The other node must
// still be able to follow.
func TestForcedTwice(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	image, disks := replicate(a, b, mib)
	force := func(n *Node) {
		t.Helper()
		n.Adm("pause-fetch", "r0")
		n.Adm("primary", "--force", "r0")
		n.Adm("resume-fetch", "r0")
		n.Adm("wait-resource", "r0", "is-device")
	}
	l := startLoad(a, image)
	l.more(a, 20)
	force(b)
	l.more(a, 20)
	force(a)
	b.Adm("invalidate", "r0")
	b.Adm("wait-resource", "r0", "is-consistent")
	l.more(a, 20)
	force(b)
	l.more(a, 20)
	l.finish()
	a.WaitView("is-primary", "0")
	a.Adm("invalidate", "r0")
	a.Adm("wait-resource", "r0", "is-consistent")
	Settle(b, a)
	copy(image, readFile(t, disks[b])) // the writes of a since the fork are discarded
	l = startLoad(b, image)
	l.more(b, 20)
	l.finish()
	equalDisks(t, image, b, disks)
}
