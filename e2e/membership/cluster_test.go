//go:build e2e

package membership

import (
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestKillsAndHandover: secondaries join during writes, one is killed, another one is frozen, the primary is killed,
// and the role moves. At the end all disks have all acknowledged writes.
func TestKillsAndHandover(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 3)
	a, b, d := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	image := make([]byte, 32*rig.MiB)
	disks := map[*rig.Node]string{}
	for _, n := range c.Nodes {
		disks[n] = n.Disk("disk", int64(len(image)))
	}
	a.CreateResource(disks[a])
	l := rig.StartLoad(a, image)
	b.JoinResource(disks[b])
	d.JoinResource(disks[d])

	b.Kill()
	l.More(a, 200)
	b.Start()
	l.More(a, 100)
	d.Freeze()
	l.More(a, 200)
	d.Thaw()
	l.More(a, 100)
	l.Finish()

	a.Kill()
	a.Start()
	a.Adm("wait-resource", "r0", "is-device")
	l = rig.StartLoad(a, image)
	l.More(a, 200)
	l.Finish()

	a.Adm("wait-umount", "r0")
	b.Primary()
	if got := d.View("get-primary", "r0"); got != b.Name {
		d.WaitView("get-primary", b.Name)
	}
	l = rig.StartLoad(b, image)
	l.More(b, 200)
	l.Finish()
	rig.EqualDisks(t, image, b, disks)
}

// TestAliveWithoutCluster: a marsd that waits for a cluster publishes that it is alive, also after a restart. join-cluster
// depends on it.
func TestAliveWithoutCluster(t *testing.T) {
	t.Parallel()
	a := rig.NewCluster(t, 1, rig.Apart()).Nodes[0]
	for range 2 {
		a.Start()
		if v := a.Link("actual-hosta/alive"); v != "1" {
			t.Errorf("a marsd that waits for a cluster publishes alive = %q, want 1", v)
		}
		a.Stop()
	}
	if v := a.Link("actual-hosta/alive"); v != "0" {
		t.Errorf("a stopped marsd has left alive = %q, want 0", v)
	}
}
