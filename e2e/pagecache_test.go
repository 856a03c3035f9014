package e2e

import (
	"path/filepath"
	"testing"

	"mars/internal/testkit/testutil"
)

// TestPageCache: logs and disks of a primary and a secondary keep to --page-cache, and have the right data. Without the
// limit, the negative control, they fill more.
func TestPageCache(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size, limit = 192 * mib, 80 * mib // 64M, and the ends of the logs that are not counted yet
	for setting, limited := range map[string]bool{"64M": true, "0": false} {
		t.Run(setting, func(t *testing.T) {
			c := NewCluster(t, 2, WithArgs("--page-cache", setting))
			a, b := c.Nodes[0], c.Nodes[1]
			disks := map[*Node]string{a: a.Disk("disk", size), b: b.Disk("disk", size)}
			a.CreateResource(disks[a])
			b.JoinResource(disks[b])
			load := func(args ...string) {
				tool(t, "fio", append([]string{"--name=x", "--ioengine=nbd", "--uri=" + a.URI("r0"), "--iodepth=16", "--verify_state_save=0"}, args...)...)
			}
			random := []string{"--rw=randwrite", "--bs=8k", "--io_size=96M", "--verify=crc32c", "--verify_fatal=1"}
			load("--rw=write", "--bs=1M")
			load(append(random, "--do_verify=0", "--end_fsync=1")...)
			Settle(a, b)
			for n, disk := range disks {
				logs, _ := filepath.Glob(filepath.Join(n.Root(), "resource-r0", "log-*"))
				n.WaitFor("has the expected amount in the page cache", func() bool {
					sum := testutil.Cached(t, disk)
					for _, log := range logs {
						sum += testutil.Cached(t, log)
					}
					return sum <= limit == limited
				})
			}
			load(append(random, "--verify_only")...)
			a.Adm("down", "r0")
			b.Adm("down", "r0")
			tool(t, "cmp", disks[a], disks[b])
		})
	}
}
