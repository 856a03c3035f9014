//go:build e2e

package advice

import (
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestAdviceCopies follows the advice for copies that differ from the wish.
func TestAdviceCopies(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	cl := rig.PoolCluster(t, []string{"site=east", "site=east", "site=west"}, "--retry-max=500ms")
	a, b, c := cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]
	cl.ServeWeb()
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta")
	data := a.FillDevice("r0", rig.MiB, 'A')
	a.Adm("evacuate", "hostb")
	a.Adm("evacuate", "hostc")
	repair(t, cl, []trouble{
		{"missing copy", func() {
			rig.WantSaid(a, 1, "is evacuated", "set-copies", "r0", "2")
			rig.WantSaid(a, 0, "still lacks", "set-copies", "r0", "2", "--force")
			a.Adm("evacuate", "hostb", "--lift")
			a.WaitFor("has the metrics of the copies", func() bool {
				text := scrapeMetrics(a)
				return strings.Contains(text, `mars_copies_wanted{resource="r0"} 2`) && strings.Contains(text, `mars_copies_sound{resource="r0"} 1`)
			})
			cl.Verify = func() { b.StoresInPool(data) }
		}, a, []string{"copies-missing"}},
	})
	a.Adm("set-copies", "r0", "2", "--spread=site", "--force")
	a.Adm("evacuate", "hostc", "--lift")
	operator.Follow(a, "copies-not-spread", "copies-surplus") // the new replica ends the first one, and causes the second
	c.StoresInPool(data)
	operator.Finds(b, "pool-disk-unused", nil)

	a.Kill()
	c.Kill()
	b.WaitFor("reports the resource as critical", func() bool {
		out, _, code := b.Try("check", "--json")
		return code == 2 && strings.Contains(out, "no-living-copy") && strings.Contains(scrapeMetrics(b), "no-living-copy")
	})
	if out, _, _ := b.Try("status", "r0"); !strings.Contains(out, "r0: no running node has a complete copy") {
		t.Errorf("status shows:\n%s", out)
	}
}

// TestAdviceCopyStopped: a copy of unknown size stops before it takes the space of another resource, and continues in
// a larger pool.
func TestAdviceCopyStopped(t *testing.T) {
	cl, a, b, _ := rig.ThreePools(t)
	mountPool(b, "16M")
	b.Adm("create-resource", "other", "--size=2M", "--on=hostb")
	b.WaitFor("has published the space that its disk still needs", func() bool { return strings.Contains(b.Link("actual-hostb/pool-fast"), `"reserve"`) })
	a.CreateResource(a.RandomDisk("disk", 24*rig.MiB))
	b.Adm("join-resource", "r0", "--pool=fast")
	operator.Finds(a, "pool-copy-stopped", nil)
	b.StoresInPool(b.FillDevice("other", 2*rig.MiB, 'O'))
	rig.Tool(t, "mount", "-o", "remount,size=64M", b.Path("pool"))
	b.StoresInPool(a.Content("r0"))
	operator.IsFine(cl)
}
