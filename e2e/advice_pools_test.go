package e2e

import (
	"strings"
	"syscall"
	"testing"

	"mars/internal/testkit/testutil"
)

// mountPool gives the unused pool of the node a file system of its own.
func (n *Node) mountPool(size string) {
	if err := syscall.Mount("pool", n.Path("pool"), "tmpfs", 0, "size="+size); err != nil {
		testutil.Skip(n.t, "mount: "+err.Error())
	}
	n.t.Cleanup(func() { _ = syscall.Unmount(n.Path("pool"), syscall.MNT_DETACH) })
}

// TestAdvicePools follows the advice for pools, and for their unfinished orders.
func TestAdvicePools(t *testing.T) {
	cl, a, b, c := threePools(t)
	a.mountPool("8M")
	cl.serveWeb()
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	a.WaitFor("has the metrics of its pool",
		func() bool { return strings.Contains(a.scrape(), `mars_pool_disks{pool="fast"} 1`) })
	cl.mend(t, []trouble{
		{"missing directory", func() {
			tool(t, "mv", b.Path("pool"), b.Path("away"))
			b.finds("pool-broken", nil)
			cl.cure = func() { tool(t, "mv", b.Path("away"), b.Path("pool")) }
		}, b, []string{"pool-broken", "disk-missing"}},
		{"full file system", func() {
			filler := a.RandomDisk("pool/filler", 15*mib/2)
			cl.cure = func() { tool(t, "rm", filler) }
		}, a, []string{"pool-low"}},
		{"disk without a replica", func() {
			disk := a.Disk("pool/mars.hosta/mars.old.aaaaaaaa", mib)
			cl.cure = func() { tool(t, "rm", disk) }
		}, a, []string{"pool-disk-unused"}},
		{"killed resize", func() {
			a.spoilLink("resource-r0/pool-order", `{"token":"a","size":2097152}`)
			cl.verify = func() { b.storesInPool(a.fillDevice("r0", 2*mib, 'A')) }
		}, a, []string{"pool-order-unfinished"}},
		{"killed add-volume", func() {
			a.spoilLink("resource-r0/pool-order", `{"token":"b","volume":"log","size":1048576,"start":2097152}`)
			cl.hasPoolDisks(2, 2, 0)
			a.Adm("remove-volume", "r0", "log")
			cl.hasPoolDisks(1, 1, 0)
			a.spoilLink("resource-r0/pool-order", `{"token":"c","volume":"wal","size":1048576,"start":2097152}`)
			cl.verify = func() { b.storesInPool(a.fillDevice("r0.wal", mib, 'B')) }
		}, a, []string{"pool-order-unfinished"}},
		{"unfinished move", func() {
			repair := c.occupyPool()
			a.Adm("move", "r0", "hostb", "hostc", "--no-wait")
			a.finds("pool-disk-failed", nil)
			repair()
			a.finds("move-unfinished", nil)
			cl.verify = func() { cl.hasPoolDisks(2, 0, 2) }
		}, a, []string{"move-unfinished"}},
	})
}
