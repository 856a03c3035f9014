//go:build e2e

package csi_test

import (
	"testing"

	"mars/cluster/admin"
	"mars/internal/testkit/testutil"
)

// TestDrain: a cordoned node hands the primary role of each unmounted volume to another member. The administrator can
// then switch the node off without a taint.
func TestDrain(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := newCluster(t)
	idle, used := c.a.use(newVolume("idle", "ext4", mib)), c.a.use(newVolume("used", "block", mib))
	c.a.write(idle, "last write")
	must(t, c.a.unmount(idle))
	c.objects.Store(c.b.name, "{}")
	c.objects.Store(c.a.name, `{"spec": {"unschedulable": true}}`)
	testutil.WaitFor(t, timeout, "b is the primary of the idle volume", func() bool {
		st, _ := c.b.admin.Status(t.Context(), idle.Name, admin.Options{})
		return st.Role == "Primary"
	})
	c.a.write(used, "last write")
	must(t, c.a.unmount(used))
	c.a.driver.Kill()
	_ = c.a.marsd.Stop()
	for _, v := range []*volume{idle, used} {
		must(t, c.b.mount(v))
		c.b.wantContent(v, "last write")
		must(t, c.b.unmount(v))
	}
}
