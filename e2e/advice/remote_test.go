//go:build e2e

package advice

import (
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestAdviceAttachment: the device is open on a node without a replica.
func TestAdviceAttachment(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 3, rig.WithArgs(rig.FastArgs...))
	a, disklessClient := c.Nodes[0], c.Nodes[2]
	c.ServeWeb()
	rig.Replicate(a, c.Nodes[1], rig.MiB)
	disklessClient.Adm("open-device", "r0")
	use := func(n *rig.Node) {
		user := n.Client()
		c.Cure = func() { user.Close() }
	}
	writes := func() {
		disklessClient.Adm("open-device", "r0")
		rig.WriteAt(t, disklessClient, 0, 'A')
	}
	repair(t, c, []trouble{
		{"opener stopped", disklessClient.Stop, a, []string{"opener-silent"}},
		{"primary stopped", func() { a.Stop(); c.Verify = writes }, disklessClient, []string{"device-waits"}},
		{"user on the primary", func() { a.Adm("wait-resource", "r0", "is-device"); use(a) }, a, []string{"device-read-only"}},
		{"closed by force", func() {
			use(disklessClient)
			a.Adm("close-device", "r0", "--host="+disklessClient.Name, "--force")
			c.Verify = writes
		}, disklessClient, []string{"device-stale"}},
	})
}
