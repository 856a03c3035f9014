//go:build e2e

package pools

import (
	"testing"

	"mars/e2e/internal/rig"
)

// TestCloneAndRewind: without retention, qemu-img finds the content of a snapshot in a clone, and after a rewind.
func TestCloneAndRewind(t *testing.T) {
	t.Parallel()
	cl := rig.PoolCluster(t, []string{"limit=32M", "limit=32M"}, "--writeback-age=300ms")
	a, b := cl.Nodes[0], cl.Nodes[1]
	a.Adm("create-resource", "r0", "--size=2M")
	a.Adm("add-volume", "r0", "wal", "--size=1M")
	write := func(name string) (images map[string]string) {
		images = map[string]string{"": a.RandomDisk(name, 2*rig.MiB), ".wal": a.RandomDisk(name+"-wal", rig.MiB)}
		for suffix, image := range images {
			rig.Tool(t, "qemu-img", "convert", "-n", "-t", "none", "-f", "raw", "-O", "raw", image, a.URI("r0"+suffix))
			b.StoresInPool(rig.ReadFile(t, image))
		}
		return images
	}
	has := func(n *rig.Node, res string, images map[string]string) {
		t.Helper()
		for suffix, image := range images {
			rig.Tool(t, "qemu-img", "compare", "-f", "raw", "-F", "raw", image, n.URI(res+suffix))
		}
	}
	old := write("old")
	b.Adm("snapshot", "r0", "s1")
	present := write("present")

	a.Adm("clone", "r0", "now")
	b.Adm("clone", "r0", "then", "--at=s1")
	has(b, "then", old)
	rig.WantSaid(a, 1, "exists already", "clone", "r0", "now")

	rig.WantSaid(a, 0, "--to before-rewind-1", "rewind", "r0", "--to=s1")
	has(a, "r0", old)
	has(a, "now", present)
	a.Adm("rewind", "r0", "--to=before-rewind-1")
	has(a, "r0", present)

	a.Adm("delete-resource", "r0", "--yes")
	a.Adm("primary", "then")
	has(a, "then", old)
}
