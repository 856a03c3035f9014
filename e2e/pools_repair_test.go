package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// TestPoolLostDisks: a node gets new disks in place of lost ones, and another node a further replica.
func TestPoolLostDisks(t *testing.T) {
	cl, a, b, c := threePools(t)
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	data := a.fillDevice("r0", mib, 'A')
	wantSaid(c, 1, "no such resource", "join-resource", "r1", "--pool=fast")
	wantSaid(c, 1, "slow", "join-resource", "r0", "--pool=slow")
	wantSaid(c, 2, "either", "join-resource", "r0", "1M", "--pool=fast")
	for range 2 {
		c.Adm("join-resource", "r0", "--pool=fast")
	}
	c.storesInPool(data)
	wantSaid(a, 1, "--size", "add-volume", "r0", "wal", "1M")
	a.Adm("add-volume", "r0", "wal", "--size=1M")
	var wal []byte
	for size := mib + 4096; size < mib+8*4096; size += 4096 { // the device has each size when resize returns
		a.Adm("resize", "r0.wal", fmt.Sprint(size))
		wal = a.fillDevice("r0.wal", size, 'W')
	}

	tool(t, "rm", "-r", b.poolDir())
	a.finds("pool-disk-failed", func(p advice) bool { return strings.Contains(p.Effect, "--pool fast") })
	wantSaid(b, 1, "slow", "join-resource", "r0", "--pool=slow")
	b.Adm("join-resource", "r0", "--pool=fast")
	b.storesInPool(data)
	b.storesInPool(wal)
	cl.isFine()
	b.Adm("primary", "r0")
	c.storesInPool(b.fillDevice("r0", mib, 'B'))
	a.Adm("delete-resource", "r0")
	cl.hasPoolDisks(0, 0, 0)
}

// TestPoolMoveFromDead: a move from a dead node can be cancelled. It keeps the disk of that node, also if an earlier
// move was killed after it had released that disk.
func TestPoolMoveFromDead(t *testing.T) {
	cl, a, b, c := threePools(t)
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	data := a.fillDevice("r0", mib, 'A')
	b.storesInPool(data)
	b.Stop()
	a.Adm("move", "r0", "hostb", "hostc", "--force", "--no-wait")
	c.storesInPool(data)
	wantSaid(a, 0, "cancelled", "move", "r0", "hostc", "hostb", "--force")
	cl.hasPoolDisks(1, 1, 0)

	id := filepath.Ext(b.poolDisks()[0])[1:]
	a.hand(`ln -s '{"host":"hostb","pool":"fast"}' resource-r0/defaults/release-%s`, id)
	wantSaid(a, 0, "stays as it is", "move", "r0", "hostb", "hostc", "--force")
	b.Start()
	b.finds("pool-disk-unused", nil)
	b.storesInPool(data)
}

// TestPoolLeftUnnoted: the placement does not say that a member has left, as after the command of an older release.
// Its disk still counts as used.
func TestPoolLeftUnnoted(t *testing.T) {
	_, a, b, c := threePools(t)
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	data, placement := a.fillDevice("r0", mib, 'A'), a.Res("placement")
	b.Adm("primary", "r0")
	a.Adm("down", "r0")
	a.Adm("leave-resource", "r0")
	a.hand("ln -sfn '%s' resource-r0/placement", placement)
	b.WaitFor("has that placement", func() bool { return !strings.Contains(b.Res("placement"), "left") })
	wantSaid(b, 0, "does not delete the earlier disk", "move", "r0", "hosta", "hostc")
	c.storesInPool(data)
	a.finds("pool-disk-unused", nil)
	a.storesInPool(data)
}

// TestPoolNotMounted: a bare mount point gets no disks, and the order to delete a disk waits for the pool. New storage
// in its place needs reset-pool.
func TestPoolNotMounted(t *testing.T) {
	cl, a, b, _ := threePools(t)
	for _, res := range []string{"r0", "r1"} {
		a.Adm("create-resource", res, "--size=1M", "--on=hosta,hostb")
	}
	data := a.fillDevice("r0", mib, 'A')
	unmount := func() {
		b.Stop()
		tool(t, "mv", b.Path("pool"), b.Path("away"))
		tool(t, "mkdir", b.Path("pool"))
		b.Start()
		b.finds("pool-broken", nil)
	}
	unmount()
	wantSaid(b, 1, "not mounted", "create-resource", "r2", "--size=1M", "--on=hostb")
	wantSaid(b, 1, "not mounted", "join-resource", "r0", "--pool=fast")
	wantSaid(a, 0, "later", "delete-resource", "r1")
	tool(t, "mv", "-T", b.Path("away"), b.Path("pool")) // fails unless the mount point is empty
	cl.hasPoolDisks(1, 1, 0)
	cl.isFine()

	unmount()
	b.Adm("reset-pool", "fast")
	b.Adm("join-resource", "r0", "--pool=fast")
	b.storesInPool(data)
	cl.isFine()
}

// TestPoolVolumeReplacedWhileDown: a member catches up with a volume that was removed and added again.
func TestPoolVolumeReplacedWhileDown(t *testing.T) {
	cl, a, b, _ := threePools(t)
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	a.Adm("add-volume", "r0", "wal", "--size=1M")
	b.storesInPool(a.fillDevice("r0.wal", mib, 'A'))
	b.Adm("down", "r0")
	a.Adm("remove-volume", "r0", "wal")
	a.Adm("add-volume", "r0", "wal", "--size=2M")
	wal := a.fillDevice("r0.wal", 2*mib, 'B')
	b.Adm("up", "r0")
	b.storesInPool(wal)
	cl.hasPoolDisks(2, 2, 0)
	cl.isFine()
}

// TestPoolPlacementOverwritten: a simultaneous change drops an entry. A replacement that has not joined deletes its
// disk, and a member adds its entry again.
func TestPoolPlacementOverwritten(t *testing.T) {
	cl, a, _, c := threePools(t)
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	data, placement := a.fillDevice("r0", mib, 'A'), a.Res("placement")
	a.Adm("secondary", "r0") // so hostc cannot join
	c.Adm("wait-cluster")
	a.spoilLink("resource-r0/placement", strings.Replace(placement, "]", `,{"host":"hostc","pool":"fast","id":"cccccccc","added":true,"queued":true}]`, 1))
	cl.hasPoolDisks(1, 1, 1)
	a.spoilLink("resource-r0/placement", placement)
	cl.hasPoolDisks(1, 1, 0)

	a.Adm("primary", "r0")
	a.Adm("set-copies", "r0", "3")
	c.storesInPool(data)
	a.hand("ln -sfn '%s' resource-r0/placement", placement)
	a.WaitFor("has the entry again", func() bool { return strings.Contains(a.Res("placement"), "hostc") })
	a.Adm("delete-resource", "r0")
	cl.hasPoolDisks(0, 0, 0)
}
