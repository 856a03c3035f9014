package e2e

import (
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// TestAdviceCopies follows the advice for copies that differ from the wish.
func TestAdviceCopies(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	cl := poolCluster(t, []string{"site=east", "site=east", "site=west"}, "--retry-max=500ms")
	a, b, c := cl.Nodes[0], cl.Nodes[1], cl.Nodes[2]
	cl.serveWeb()
	a.Adm("create-resource", "r0", "--size=1M", "--on=hosta")
	data := a.fillDevice("r0", mib, 'A')
	a.Adm("evacuate", "hostb")
	a.Adm("evacuate", "hostc")
	cl.mend(t, []trouble{
		{"missing copy", func() {
			wantSaid(a, 1, "is evacuated", "set-copies", "r0", "2")
			wantSaid(a, 0, "still lacks", "set-copies", "r0", "2", "--force")
			a.Adm("evacuate", "hostb", "--lift")
			a.WaitFor("has the metrics of the copies", func() bool {
				text := a.scrape()
				return strings.Contains(text, `mars_copies_wanted{resource="r0"} 2`) && strings.Contains(text, `mars_copies_sound{resource="r0"} 1`)
			})
			cl.verify = func() { b.storesInPool(data) }
		}, a, []string{"copies-missing"}},
	})
	a.Adm("set-copies", "r0", "2", "--spread=site", "--force")
	a.Adm("evacuate", "hostc", "--lift")
	a.follow("copies-not-spread", "copies-surplus") // the new replica ends the first one, and causes the second
	c.storesInPool(data)
	b.finds("pool-disk-unused", nil)

	a.Kill()
	c.Kill()
	b.WaitFor("reports the resource as critical", func() bool {
		out, _, code := b.Try("check", "--json")
		return code == 2 && strings.Contains(out, "no-living-copy") && strings.Contains(b.scrape(), "no-living-copy")
	})
	if out, _, _ := b.Try("status", "r0"); !strings.Contains(out, "no running node can serve r0") {
		t.Errorf("status shows:\n%s", out)
	}
}

// TestAdviceCopyStopped: a copy of unknown size stops before it takes the space of another resource, and continues in
// a larger pool.
func TestAdviceCopyStopped(t *testing.T) {
	cl, a, b, _ := threePools(t)
	b.mountPool("16M")
	b.Adm("create-resource", "other", "--size=2M", "--on=hostb")
	a.CreateResource(a.RandomDisk("disk", 24*mib))
	b.Adm("join-resource", "r0", "--pool=fast")
	a.finds("pool-copy-stopped", nil)
	b.storesInPool(b.fillDevice("other", 2*mib, 'O'))
	tool(t, "mount", "-o", "remount,size=64M", b.Path("pool"))
	b.storesInPool(a.content("r0"))
	cl.isFine()
}
