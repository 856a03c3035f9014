//go:build e2e

package released

import (
	"bytes"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestReleasedReloadKeepsClients: a client keeps its connection during a reload from the previous release, and during
// one back.
func TestReleasedReloadKeepsClients(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a := rig.NewCluster(t, 1, rig.Apart()).Nodes[0]
	install(a, rig.PreviousRelease)
	a.Cluster.Form()
	a.CreateResource(a.Disk("disk", rig.MiB))
	client, image := a.Client(), make([]byte, rig.MiB)
	defer client.Close()
	for i, next := range []string{current, rig.PreviousRelease} {
		before := strings.Count(a.Log(), "device appears")
		reloadTo(a, next)
		a.WaitFor("serves the device again", func() bool { return strings.Count(a.Log(), "device appears") > before })
		block := image[i*4096:][:4096]
		copy(block, bytes.Repeat([]byte{'A' + byte(i)}, len(block)))
		if err := client.Write(t.Context(), block, int64(i*4096)); err != nil {
			t.Fatalf("write after the reload to %s: %v", next, err)
		}
		rig.WantDevice(a, "r0", image)
	}
}
