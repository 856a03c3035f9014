//go:build e2e

package pools

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
)

// TestPoolMoveWithinSite: the blocks of a replica that moves within the far site do not cross the line again.
func TestPoolMoveWithinSite(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 8 * rig.MiB
	// A sync takes the line if its neighbour is silent, and a busy machine must not look like that.
	patient := slices.Concat(rig.FastArgs, []string{"--retry-max=15s", "--alive-window=30s"})
	cl := rig.PoolCluster(t, []string{"limit=64M site=east", "limit=64M site=west", "limit=64M site=west"}, patient...)
	a, b, c := cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]
	a.Adm("create-resource", "r0", "--size=8M", "--on=hosta,hostb")
	image := rig.RandomFile(t, a.Path("image"), size, 1)
	client := a.Client()
	if err := errors.Join(client.Write(t.Context(), image, 0), client.Flush(t.Context()), client.Close()); err != nil {
		t.Fatal(err)
	}
	b.StoresInPool(image)

	before := sentBy(a)
	a.Adm("move", "r0", "hostb", "hostc")
	c.StoresInPool(image)
	if crossed := sentBy(a) - before; crossed > size/10 {
		t.Errorf("%d bytes have crossed the line for a replica of %d", crossed, size)
	}
}

// sentBy returns the bytes of logs and syncs that a node has sent so far, which must be at least 1 MiB.
func sentBy(n *rig.Node) int64 {
	n.T.Helper()
	heartbeat := "actual-" + n.Name + "/time"
	for range 20 { // marsd publishes the count with every tenth regular heartbeat
		last := n.Link(heartbeat)
		n.WaitFor("has a new heartbeat", func() bool { return n.Link(heartbeat) != last })
	}
	var sent schema.SentBytes
	if err := json.Unmarshal([]byte(n.Link(schema.Sent.Of(n.Name).Path)), &sent); err != nil {
		n.T.Fatalf("the bytes that %s has sent: %v", n.Name, err)
	}
	return sent.Content
}
