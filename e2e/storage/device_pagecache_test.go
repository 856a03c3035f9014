//go:build e2e

package storage

import (
	"path/filepath"
	"testing"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

// TestPageCache: logs and disks of a primary and a secondary keep to --page-cache, and have the right data. Without the
// limit, the negative control, they fill more.
func TestPageCache(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size, limit = 192 * rig.MiB, 80 * rig.MiB // 64M, and the ends of the logs that are not counted yet
	for setting, limited := range map[string]bool{"64M": true, "0": false} {
		t.Run(setting, func(t *testing.T) {
			c := rig.NewCluster(t, 2, rig.WithArgs("--page-cache", setting))
			a, b := c.Nodes[0], c.Nodes[1]
			disks := map[*rig.Node]string{a: a.Disk("disk", size), b: b.Disk("disk", size)}
			a.CreateResource(disks[a])
			b.JoinResource(disks[b])
			load := func(args ...string) {
				rig.Tool(t, "fio", append([]string{"--name=x", "--ioengine=nbd", "--uri=" + a.URI("r0"), "--iodepth=16", "--verify_state_save=0"}, args...)...)
			}
			random := []string{"--rw=randwrite", "--bs=8k", "--io_size=96M", "--verify=crc32c", "--verify_fatal=1"}
			load("--rw=write", "--bs=1M")
			load(append(random, "--do_verify=0", "--end_fsync=1")...)
			rig.Settle(a, b)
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
			rig.Tool(t, "cmp", disks[a], disks[b])
		})
	}
}

// TestPageCacheInFullSync: the disk that a full sync overwrites keeps to --page-cache all the time. In the negative
// control, the pages that were compared stay until they are overwritten.
func TestPageCacheInFullSync(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size, limit = 320 * rig.MiB, 160 * rig.MiB // 64M, and the parts that are being compared or are still dirty
	for name, limited := range map[string]bool{"product": true, "mutant": false} {
		t.Run(name, func(t *testing.T) {
			c := rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs("--page-cache", "64M"))
			a, b := c.Nodes[0], c.Nodes[1]
			a.Bin, b.Bin = rig.PlainBin(t), rig.PlainBin(t)
			if !limited {
				b.UseVariant(mutants.Select("sync-reads-stay-cached"))
			}
			c.Form()
			source, target := a.RandomDisk("disk", size), b.RandomDisk("disk", size)
			if err := testutil.DropCached(target); err != nil {
				t.Fatal(err)
			}
			a.CreateResource(source)
			b.Adm("join-resource", "r0", target, "--yes")
			var peak int64
			b.WaitFor("has synced its disk", func() bool {
				peak = max(peak, testutil.Cached(t, target))
				return !scenario.Syncing(b)
			})
			b.WaitView("is-consistent", "1")
			t.Logf("at most %d MiB of the disk were in the page cache", peak/rig.MiB)
			if peak <= limit != limited {
				t.Errorf("within %d MiB: %v, want %v", limit/rig.MiB, !limited, limited)
			}
			a.Adm("down", "r0")
			b.Adm("down", "r0")
			rig.Tool(t, "cmp", source, target)
		})
	}
}
