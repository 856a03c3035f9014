//go:build e2e

package pools

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
)

// TestPoolResizeDuringSync: resize waits for a short full sync, such as one after add-volume, before it refuses.
func TestPoolResizeDuringSync(t *testing.T) {
	_, a, b, _ := rig.ThreePools(t)
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	a.Adm("add-volume", "r0", "wal", "--size=1M")
	b.StoresInPool(a.FillDevice("r0.wal", rig.MiB, 'W'))
	b.Adm("pause-sync", "r0")
	b.Adm("detach", "r0")
	b.Hand("ln -sfn 0 resource-r0/syncstatus-hostb") // as invalidate, which would also start the sync
	b.Adm("attach", "r0")
	rig.WantSaid(a, 1, "hostb has not finished its full resync", "resize", "r0.wal", "2M", "--timeout=3", "--verbose")
	b.Adm("resume-sync", "r0")
	a.Adm("resize", "r0.wal", "2M")
	b.StoresInPool(a.FillDevice("r0.wal", 2*rig.MiB, 'X'))
}

// TestPoolLostDisks: a node gets new disks in place of lost ones, and another node a further replica.
func TestPoolLostDisks(t *testing.T) {
	cl, a, b, c := rig.ThreePools(t)
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	data := a.FillDevice("r0", rig.MiB, 'A')
	rig.WantSaid(c, 1, "no such resource", "join-resource", "r1", "--pool=fast")
	rig.WantSaid(c, 1, "slow", "join-resource", "r0", "--pool=slow")
	rig.WantSaid(c, 2, "either", "join-resource", "r0", "1M", "--pool=fast")
	for range 2 {
		c.Adm("join-resource", "r0", "--pool=fast")
	}
	c.StoresInPool(data)
	rig.WantSaid(a, 1, "--size", "add-volume", "r0", "wal", "1M")
	a.Adm("add-volume", "r0", "wal", "--size=1M")
	var wal []byte
	for size := rig.MiB + 4096; size < rig.MiB+8*4096; size += 4096 { // the device has each size when resize returns
		a.Adm("resize", "r0.wal", fmt.Sprint(size))
		wal = a.FillDevice("r0.wal", size, 'W')
	}

	rig.Tool(t, "rm", "-r", b.PoolDir())
	operator.Finds(a, "pool-disk-failed", func(p operator.Advice) bool { return strings.Contains(p.Effect, "--pool fast") })
	rig.WantSaid(b, 1, "slow", "join-resource", "r0", "--pool=slow")
	b.Adm("join-resource", "r0", "--pool=fast")
	b.StoresInPool(data)
	b.StoresInPool(wal)
	operator.IsFine(cl)
	b.Adm("primary", "r0")
	c.StoresInPool(b.FillDevice("r0", rig.MiB, 'B'))
	a.Adm("delete-resource", "r0", "--yes")
	cl.HasPoolDisks(0, 0, 0)
}

// TestPoolMoveFromDead: a move from a dead node can be cancelled. It keeps the disk of that node, also if an earlier
// move was killed after it had released that disk.
func TestPoolMoveFromDead(t *testing.T) {
	cl, a, b, c := rig.ThreePools(t)
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	data := a.FillDevice("r0", rig.MiB, 'A')
	b.StoresInPool(data)
	b.Stop()
	a.Adm("move", "r0", "hostb", "hostc", "--force", "--no-wait")
	c.StoresInPool(data)
	rig.WantSaid(a, 0, "cancelled", "move", "r0", "hostc", "hostb", "--force")
	cl.HasPoolDisks(1, 1, 0)

	id := filepath.Ext(b.PoolDisks()[0])[1:]
	a.Hand(`ln -s '{"host":"hostb","pool":"fast"}' resource-r0/defaults/release-%s`, id)
	rig.WantSaid(a, 0, "stays as it is", "move", "r0", "hostb", "hostc", "--force")
	b.Start()
	operator.Finds(b, "pool-disk-unused", nil)
	b.StoresInPool(data)
}

// TestPoolLeftUnnoted: the placement does not say that a member has left, as after the command of an older release.
// Its disk still counts as used.
func TestPoolLeftUnnoted(t *testing.T) {
	_, a, b, c := rig.ThreePools(t)
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	data, placement := a.FillDevice("r0", rig.MiB, 'A'), a.Res("placement")
	b.Adm("primary", "r0")
	a.Adm("down", "r0")
	a.Adm("leave-resource", "r0")
	a.Hand("ln -sfn '%s' resource-r0/placement", placement)
	b.WaitFor("has that placement", func() bool { return !strings.Contains(b.Res("placement"), "left") })
	rig.WantSaid(b, 0, "does not delete the earlier disk", "move", "r0", "hosta", "hostc")
	c.StoresInPool(data)
	operator.Finds(a, "pool-disk-unused", nil)
	a.StoresInPool(data)
}

// TestPoolNotMounted: a bare mount point gets no disks, and the order to delete a disk waits for the pool. New storage
// in its place needs reset-pool.
func TestPoolNotMounted(t *testing.T) {
	cl, a, b, _ := rig.ThreePools(t)
	for _, res := range []string{"r0", "r1"} {
		a.Adm("create-resource", res, "--size=1M", "--on=hosta,hostb")
	}
	data := a.FillDevice("r0", rig.MiB, 'A')
	unmount := func() {
		b.Stop()
		rig.Tool(t, "mv", b.Path("pool"), b.Path("away"))
		rig.Tool(t, "mkdir", b.Path("pool"))
		b.Start()
		operator.Finds(b, "pool-broken", nil)
	}
	unmount()
	rig.WantSaid(b, 1, "not mounted", "create-resource", "r2", "--size=1M", "--on=hostb")
	rig.WantSaid(b, 1, "not mounted", "join-resource", "r0", "--pool=fast")
	rig.WantSaid(a, 0, "later", "delete-resource", "r1", "--yes")
	rig.Tool(t, "mv", "-T", b.Path("away"), b.Path("pool")) // fails unless the mount point is empty
	cl.HasPoolDisks(1, 1, 0)
	operator.IsFine(cl)

	unmount()
	b.Adm("reset-pool", "fast")
	b.Adm("join-resource", "r0", "--pool=fast")
	b.StoresInPool(data)
	operator.IsFine(cl)
}

// TestPoolVolumeReplacedWhileDown: a member catches up with a volume that was removed and added again.
func TestPoolVolumeReplacedWhileDown(t *testing.T) {
	cl, a, b, _ := rig.ThreePools(t)
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	a.Adm("add-volume", "r0", "wal", "--size=1M")
	b.StoresInPool(a.FillDevice("r0.wal", rig.MiB, 'A'))
	b.Adm("down", "r0")
	a.Adm("remove-volume", "r0", "wal")
	a.Adm("add-volume", "r0", "wal", "--size=2M")
	wal := a.FillDevice("r0.wal", 2*rig.MiB, 'B')
	b.Adm("up", "r0")
	b.StoresInPool(wal)
	cl.HasPoolDisks(2, 2, 0)
	operator.IsFine(cl)
}

// TestPoolPlacementOverwritten: a simultaneous change drops an entry. A replacement that has not joined deletes its
// disk, and a member adds its entry again.
func TestPoolPlacementOverwritten(t *testing.T) {
	cl, a, _, c := rig.ThreePools(t)
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	data, placement := a.FillDevice("r0", rig.MiB, 'A'), a.Res("placement")
	a.Adm("secondary", "r0") // so hostc cannot join
	c.Adm("wait-cluster")
	a.SpoilLink("resource-r0/placement", strings.Replace(placement, "]", `,{"host":"hostc","pool":"fast","id":"cccccccc","added":true,"queued":true}]`, 1))
	cl.HasPoolDisks(1, 1, 1)
	a.SpoilLink("resource-r0/placement", placement)
	cl.HasPoolDisks(1, 1, 0)

	a.Adm("primary", "r0")
	a.Adm("set-copies", "r0", "3")
	c.StoresInPool(data)
	a.Hand("ln -sfn '%s' resource-r0/placement", placement)
	a.WaitFor("has the entry again", func() bool { return strings.Contains(a.Res("placement"), "hostc") })
	a.Adm("delete-resource", "r0", "--yes")
	cl.HasPoolDisks(0, 0, 0)
}
