//go:build e2e

package membership

import (
	"fmt"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestJoinNewResource: a new resource on a node that has just started can be joined on another node immediately.
func TestJoinNewResource(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	for i := range 5 {
		res := fmt.Sprint("r", i)
		a.Stop()
		a.Start()
		a.Adm("create-resource", res, a.Disk("disk-"+res, rig.MiB))
		a.Adm("wait-resource", res, "is-device")
		b.Adm("join-resource", res, b.Disk("disk-"+res, rig.MiB))
	}
}
