//go:build e2e

package advice

import (
	"strings"
	"syscall"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// mountPool gives the unused pool of the node a file system of its own.
func mountPool(n *rig.Node, size string) {
	if err := syscall.Mount("pool", n.Path("pool"), "tmpfs", 0, "size="+size); err != nil {
		testutil.Skip(n.T, "mount: "+err.Error())
	}
	n.T.Cleanup(func() { _ = syscall.Unmount(n.Path("pool"), syscall.MNT_DETACH) })
}

// TestAdvicePools follows the advice for pools, and for their unfinished orders.
func TestAdvicePools(t *testing.T) {
	cl, a, b, c := rig.ThreePools(t)
	mountPool(a, "8M")
	cl.ServeWeb()
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	a.WaitFor("has the metrics of its pool",
		func() bool { return strings.Contains(scrapeMetrics(a), `mars_pool_disks{pool="fast"} 1`) })
	repair(t, cl, []trouble{
		{"missing directory", func() {
			rig.Tool(t, "mv", b.Path("pool"), b.Path("away"))
			operator.Finds(b, "pool-broken", nil)
			cl.Cure = func() { rig.Tool(t, "mv", b.Path("away"), b.Path("pool")) }
		}, b, []string{"pool-broken", "disk-missing"}},
		{"full file system", func() {
			filler := a.RandomDisk("pool/filler", 15*rig.MiB/2)
			cl.Cure = func() { rig.Tool(t, "rm", filler) }
		}, a, []string{"pool-low"}},
		{"disk without a replica", func() {
			disk := a.Disk("pool/mars.hosta/mars.old.aaaaaaaa", rig.MiB)
			cl.Cure = func() { rig.Tool(t, "rm", disk) }
		}, a, []string{"pool-disk-unused"}},
		{"killed resize", func() {
			a.SpoilLink("resource-r0/pool-order", `{"token":"a","size":2097152}`)
			cl.Verify = func() { b.StoresInPool(a.FillDevice("r0", 2*rig.MiB, 'A')) }
		}, a, []string{"pool-order-unfinished"}},
		{"killed add-volume", func() {
			a.SpoilLink("resource-r0/pool-order", `{"token":"b","volume":"log","size":1048576,"start":2097152}`)
			cl.HasPoolDisks(2, 2, 0)
			a.Adm("remove-volume", "r0", "log")
			cl.HasPoolDisks(1, 1, 0)
			a.SpoilLink("resource-r0/pool-order", `{"token":"c","volume":"wal","size":1048576,"start":2097152}`)
			cl.Verify = func() { b.StoresInPool(a.FillDevice("r0.wal", rig.MiB, 'B')) }
		}, a, []string{"pool-order-unfinished"}},
		{"unfinished move", func() {
			repair := c.OccupyPool()
			a.Adm("move", "r0", "hostb", "hostc", "--no-wait")
			operator.Finds(a, "pool-disk-failed", nil)
			repair()
			operator.Finds(a, "move-unfinished", nil)
			cl.Verify = func() { cl.HasPoolDisks(2, 0, 2) }
		}, a, []string{"move-unfinished"}},
	})
	data := a.FillDevice("r0", 2*rig.MiB, 'M')
	killWhen(a, switchedOff(a, c.Name), "move", "r0", "hostc", "hostb")
	followOnly(a, "move-removing")
	cl.HasPoolDisks(2, 2, 0)
	b.StoresInPool(data)
	operator.IsFine(cl)
}

// TestAdviceClone: an interrupted clone has no device, also after a restart, until the advised command completes it.
func TestAdviceClone(t *testing.T) {
	_, a, b, _ := rig.ThreePools(t)
	a.Adm("create-resource", "source", "--size=8M", "--on=hosta")
	image := a.RandomDisk("image", 8*rig.MiB)
	rig.Tool(t, "nbdcopy", "--flush", image, a.URI("source"))
	a.Adm("snapshot", "source", "s1")
	a.FillDevice("source", 8*rig.MiB, 'L')
	a.Adm("set-traffic-limit", "log", "128")
	ended := make(chan int, 1)
	go func() {
		_, _, code := a.Try("clone", "source", "r0", "--at=s1", "--on=hosta,hostb", "--timeout=10")
		ended <- code
	}()
	a.WaitFor("reports the copy", func() bool {
		out, _, _ := a.Try("why", "r0", "--json")
		return strings.Contains(out, "clone-running")
	})
	if <-ended == 0 {
		t.Fatal("the clone is complete before hostb has it")
	}
	a.Adm("set-traffic-limit", "log", "0")
	a.Kill()
	a.Start()
	a.Adm("wait-resource", "r0", "is-primary")
	operator.Finds(a, "clone-incomplete", nil)
	if _, err := rig.TryTool(t, "nbdinfo", a.URI("r0")); err == nil {
		t.Error("the incomplete clone has a device")
	}
	rig.WantSaid(a, 1, "incomplete clone", "snapshot", "r0", "s2")
	rig.WantSaid(a, 0, "has no device", "primary", "r0")
	a.Adm("failover", "r0")
	b.Stop()
	rig.WantSaid(a, 1, "hostb does not answer", "clone", "source", "r0", "--at=s1")
	b.Start()
	a.Adm("wait-cluster")
	a.Adm("add-volume", "source", "wal", "--size=1M")
	rig.WantSaid(a, 0, "lacks the volume source.wal", "clone", "source", "r1", "--at=s1", "--on=hosta")
	a.Adm("delete-resource", "r1", "--yes")
	operator.Follow(a, "clone-incomplete")
	rig.Tool(t, "qemu-img", "compare", "-f", "raw", "-F", "raw", image, a.URI("r0"))
	b.StoresInPool(rig.ReadFile(t, image))
}
