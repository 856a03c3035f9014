package advice

import (
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestAdviceOpening: the device is open on a node without a replica.
func TestAdviceOpening(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 3, rig.WithArgs(rig.FastArgs...))
	a, opener := c.Nodes[0], c.Nodes[2]
	c.ServeWeb()
	rig.Replicate(a, c.Nodes[1], rig.MiB)
	opener.Adm("open-device", "r0")
	use := func(n *rig.Node) {
		user := n.Client()
		c.Cure = func() { user.Close() }
	}
	writes := func() {
		opener.Adm("open-device", "r0")
		rig.WriteAt(t, opener, 0, 'A')
	}
	repair(t, c, []trouble{
		{"opener stopped", opener.Stop, a, []string{"opener-silent"}},
		{"primary stopped", func() { a.Stop(); c.Verify = writes }, opener, []string{"device-waits"}},
		{"user on the primary", func() { a.Adm("wait-resource", "r0", "is-device"); use(a) }, a, []string{"device-read-only"}},
		{"closed by force", func() {
			use(opener)
			a.Adm("close-device", "r0", "--host="+opener.Name, "--force")
			c.Verify = writes
		}, opener, []string{"device-stale"}},
	})
}
