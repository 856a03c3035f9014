//go:build e2e

package pitr

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestPITROutlastsAccidents: the past outlasts a crash after fake-sync, and emergency mode of its member.
func TestPITROutlastsAccidents(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	cl := rig.PoolCluster(t, []string{"limit=8M", "limit=8M"}, append([]string{"--snapshot-dir=" + otherFileSystem(t)}, rig.FastArgs...)...)
	a, b := cl.Nodes[0], cl.Nodes[1]
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	data := a.FillDevice("r0", rig.MiB, 'A')
	for _, n := range cl.Nodes {
		n.StoresInPool(data)
		n.Adm("set-retention", "r0", "1h")
	}
	a.Adm("mark", "r0", "good")
	b.StoresInPool(a.FillDevice("r0", rig.MiB, 'B'))
	b.Adm("fake-sync", "r0")
	b.WaitFor("has stored samples", func() bool {
		catalog, _ := os.ReadFile(filepath.Join(b.Root(), "resource-r0/local-hostb/snapshots"))
		return strings.Contains(string(catalog), `"samples"`)
	})
	b.Kill()
	b.Start()

	a.Adm("set-emergency-limit", "r0", "99")
	a.WaitUnlogged()
	a.FillDevice("r0", rig.MiB, 'E')
	a.Kill()
	a.Start()
	a.Adm("set-emergency-limit", "r0", "0")
	a.WaitView("is-emergency", "0")
	for _, n := range cl.Nodes {
		n.Adm("snapshot", "r0", "s", "--at=good")
		rig.Same(t, "the mark", n.Content("r0@s"), data)
	}
}

// otherFileSystem returns a directory that does not share its space with the logs.
func otherFileSystem(t *testing.T) string {
	if os.Geteuid() != 0 {
		testutil.Skip(t, "needs root")
	}
	dir := t.TempDir()
	rig.Tool(t, "mount", "-t", "tmpfs", "-o", "size=4G", "snapshots", dir)
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	return dir
}

// TestDiscardedWritesAreKept: the writes that a failover has lost stay readable after invalidate and cron.
func TestDiscardedWritesAreKept(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	cl := rig.PoolCluster(t, []string{"limit=8M", "limit=8M"}, rig.FastArgs...)
	a, b := cl.Nodes[0], cl.Nodes[1]
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
	data := a.FillDevice("r0", rig.MiB, 'A')
	b.StoresInPool(data)
	b.PauseFetch()
	rig.WriteAt(t, a, 0, 'L')
	b.Adm("primary", "r0", "--force")
	a.WaitView("is-primary", "0")
	a.Adm("invalidate", "r0", "--yes")
	a.StoresInPool(data)
	b.Adm("cron")
	a.Adm("cron")
	files, _ := filepath.Glob(filepath.Join(a.Root(), "resource-r0/discarded-*"))
	if len(files) != 1 {
		t.Fatalf("discarded logs: %v", files)
	}
	if dump := a.Adm("log-dump", files[0]); !strings.Contains(dump, "4096") || strings.Count(dump, "write") != 1 {
		t.Errorf("the file does not have exactly the lost write:\n%s", dump)
	}
}
