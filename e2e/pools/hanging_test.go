//go:build e2e

package pools

import (
	"syscall"
	"testing"
	"time"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestHangingPoolDiskIsReplaced: the pool of a primary hangs under a client. marsd adds a replica, and the role moves to
// it. The client and another resource of that node go on.
func TestHangingPoolDiskIsReplaced(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	rig.NeedBlockLayer(t, "fsfreeze")
	cl := rig.NewCluster(t, 3, rig.Apart(), rig.WithArgs(append([]string{"--disk-deadline=5s"}, rig.FastArgs...)...))
	a, b, c := cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]
	a.OfferPool("limit=32M")
	b.OfferPool("limit=24M")
	c.OfferPool("limit=16M")
	dir, below := a.Path("pool"), a.Disk("below", 64*rig.MiB)
	rig.Tool(t, "mkfs.ext4", "-q", below)
	rig.Tool(t, "mount", "-o", "loop", below, dir)
	t.Cleanup(func() {
		_, _ = rig.TryTool(t, "fsfreeze", "-u", dir)
		_ = syscall.Unmount(dir, syscall.MNT_DETACH)
	})
	cl.Form()
	a.WaitFor("knows the pools", func() bool { return a.Link("actual-hostb/pool-fast") != "" && a.Link("actual-hostc/pool-fast") != "" })
	a.Adm("create-resource", "r0", "--size=4M", "--copies=2")
	a.Adm("set-copies", "r0", "2", "--replace-after=1s")
	cl.HasPoolDisks(1, 1, 0)
	image := a.OverwriteAll(4*rig.MiB, 'A')
	rig.Settle(a, b)
	load := rig.StartLoadOn(a, "r0", image, 20*time.Millisecond)

	rig.Tool(t, "fsfreeze", "-f", dir)
	operator.Finds(b, "disk-failed-primary", nil)
	a.Adm("create-resource", "other", a.Disk("other", rig.MiB))
	cl.HasPoolDisks(1, 1, 1)
	c.WaitView("is-consistent", "1")
	c.Adm("primary", "r0", "--live", "--max-pause=20s")
	a.Adm("down", "r0")
	load.More(a, 10)
	load.Finish()
	c.StoresInPool(image)
	rig.WantDevice(a, "other", a.FillDevice("other", rig.MiB, 'O'))

	a.Signal(syscall.SIGTERM)
	b.WaitFor("sees a clean stop", func() bool { return b.Link("actual-hosta/alive") == "0" })
	rig.Tool(t, "fsfreeze", "-u", dir)
	if err := a.Process.Wait(); err != nil {
		t.Error(err)
	}
}
