//go:build e2e

package role

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestFailoverDuringSync: the primary dies after a sync has overwritten a part of the only replica. That takes over with
// its former state and its snapshot, and the old primary returns to a split brain.
func TestFailoverDuringSync(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 8 * rig.MiB
	c := rig.NewCluster(t, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	first, disks := rig.Replicate(a, b, size)
	b.Adm("snapshot", "r0", "first")
	kept := a.OverwriteAll(size, 'A')
	rig.Settle(a, b)
	b.PauseFetch()
	a.OverwriteAll(size, 'B')
	a.Adm("log-rotate", "r0")
	a.WaitView("replay-lognr", "2")
	a.Adm("set-resource-traffic-limit", "r0", "log", "1") // so that replay does not reach the sync end
	a.OverwriteAll(size, 'C')
	b.Adm("invalidate", "r0", "--full")
	b.WaitFor("has overwritten a part of its disk", func() bool {
		disk, err := os.ReadFile(disks[b])
		return err == nil && !bytes.Equal(disk, kept)
	})
	a.Kill()
	out, said, code := b.Try("failover", "r0", "--force")
	if code != 0 || !strings.Contains(out+said, "hostb reverts to a pre-resync snapshot") {
		t.Fatalf("failover: exit code %d: %s%s", code, out, said)
	}
	b.HasSnapshot("after the failover", "first", first)
	a.Start()
	a.WaitView("get-primary", b.Name)
	a.WaitView("is-primary", "0") // it stays until a has recovered its log
	a.WaitView("is-split-brain", "1")
	a.Adm("invalidate", "r0", "--yes")
	a.Adm("wait-resource", "r0", "is-consistent")
	rig.EqualDisks(t, kept, b, disks)
}
