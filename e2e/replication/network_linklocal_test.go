//go:build e2e

package replication

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestLinkLocal: two nodes can form a cluster with only IPv6 link-local addresses.
func TestLinkLocal(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithNetwork(), rig.Apart())
	for i, n := range c.Nodes {
		ip := fmt.Sprintf("fe80::%d", i+1)
		c.Net.IP("-n", c.Net.Nodes[i], "addr", "flush", "dev", "eth0")
		c.Net.IP("-n", c.Net.Nodes[i], "addr", "add", ip+"/64", "dev", "eth0", "nodad")
		if _, said, code := n.Try("create-cluster", "--ip="+ip); code != 2 || !strings.Contains(said, ip+"%eth0") {
			t.Errorf("create-cluster with a link-local address without an interface: exit code %d, want 2 and the address with its interface: %s", code, said)
		}
		n.Addr = ip + "%eth0"
	}
	c.Form()
	a, b := c.Nodes[0], c.Nodes[1]
	a.CreateResource(a.Disk("disk", 16*rig.MiB))
	b.JoinResource(b.Disk("disk", 16*rig.MiB))
	b.Primary()
	b.WaitFor("receives the gossip of hosta", func() bool {
		log, err := os.ReadFile(string(b.LogFile()))
		return err == nil && strings.Contains(string(log), "msg=gossip node=hostb peer=hosta alive=true")
	})
}
