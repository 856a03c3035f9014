package rules

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/model/pool"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
	"mars/symlinktree"
)

// fivePools returns five nodes with pools, of which c has most room. The resource is on a and b. All links are 1000 s old.
func fivePools() *status.Context {
	t := memtree.Tree{}.With("size", "1048576", "primary", "a", "actual-a/is-primary", "1",
		"defaults/copies", `{"copies":2,"replace_after":60}`,
		"placement", `{"replicas":[{"host":"a","pool":"p","id":"aaaaaaaa"},{"host":"b","pool":"p","id":"bbbbbbbb"}]}`)
	for i, site := range []string{"east", "west", "east", "west", "north"} {
		host := string(rune('a' + i))
		t["ips/ip-"+host], t[schema.Time.Of(host).Path], t[schema.Buildtag.Of(host).Path] = "10.0.0.1", "2000.000000000", "x"
		t[schema.Pool.Of(host, "p").Path] = fmt.Sprintf(`{"build":"x","kind":"dir","free":%d,"labels":{"site":%q}}`, 1<<30-i, site)
		if i < 2 {
			t = t.With("data-"+host, "/p/mars.r."+strings.Repeat(host, 8), "replay-"+host, "log-000000001-a,0,0",
				"syncstatus-"+host, "1048576", "actsize-"+host, "1048576", "actual-"+host+"/is-attached", "1")
		}
	}
	return &status.Context{Tree: t, Node: "a", Host: "a", Res: "r", Now: 2000e9, Real: time.Unix(2000, 0), Window: time.Minute}
}

func TestPlanReplacement(t *testing.T) {
	const wanted, placement = "resource-r/defaults/copies", "resource-r/placement"
	const withC = `{"replicas":[{"host":"a","id":"aaaaaaaa"},{"host":"b","id":"bbbbbbbb"},{"host":"c","id":"cccccccc",`
	for name, tt := range map[string]struct {
		silent      string // for 100 s
		link, value string
		node        string        // that plans; "": the primary
		heardHalf   time.Duration // 0: for an hour
		want        string
	}{
		"all copies are sound":      {},
		"a member is silent":        {silent: "b", want: "c"},
		"... and the best node":     {silent: "b c", want: "d"},
		"... and most nodes":        {silent: "b c d"},
		"... and exactly half":      {silent: "b c", link: "ips/ip-e", value: symlinktree.Deleted, want: "d"},
		"... not long enough":       {silent: "b", link: wanted, value: `{"copies":2,"replace_after":200}`},
		"... without replace-after": {silent: "b", link: wanted, value: `{"copies":2}`},
		"... after a partition":     {silent: "b", heardHalf: 30 * time.Second},
		"... seen by another node":  {silent: "b", node: "c"},
		"... with a spread":         {silent: "b", link: wanted, value: `{"copies":2,"replace_after":60,"spread":"site"}`, want: "d"},
		"... with another pool":     {silent: "b", link: wanted, value: `{"copies":2,"replace_after":60,"pool":"q"}`},
		"... with an evacuation":    {silent: "b", link: "defaults-c/evacuated", value: "1", want: "d"},
		"... in emergency mode":     {silent: "b", link: "resource-r/actual-a/has-emergency", value: "1"},
		"the primary is silent":     {silent: "a", node: "b"},
		"a disk is lost":            {link: "resource-r/pooled-b", value: `{"id":"bbbbbbbb","problem":"x","lost":true}`, want: "c"},
		"a disk gives errors":       {link: "resource-r/actual-b/disk-error", value: "-5", want: "c"},
		"the silent one is drained": {silent: "b", link: "defaults-b/drained", value: "1"},
		"a spare node is drained":   {silent: "b", link: "defaults-c/drained", value: "1", want: "d"},
		"evacuated nodes are off":   {silent: "b c d", link: "defaults-c/evacuated", value: "1", want: "e"},
		"the best node has left":    {silent: "b", link: placement, value: withC + `"left":true}]}`, want: "d"},
		"both nodes of a move die":  {silent: "b c", link: placement, value: withC + `"replaces":"b"}]}`, want: "d"},
		"a replica is ordered":      {silent: "b", link: placement, value: withC + `"added":true}]}`},
		"a member has detached":     {link: "resource-r/actual-b/is-attached", value: "0"},
		"a member is in a sync":     {link: "resource-r/syncstatus-b", value: "0"},
		"three copies are missing":  {link: wanted, value: `{"copies":5,"replace_after":60}`, want: "c d"},
	} {
		c := fivePools()
		tree := c.Tree.(memtree.Tree)
		for host := range strings.FieldsSeq(tt.silent) {
			tree[schema.Time.Of(host).Path] = "1900.000000000"
		}
		c.Node = cmp.Or(tt.node, c.Node)
		if tt.link != "" {
			tree[tt.link] = tt.value
		}
		p, added, err := PlanReplacement(c, cmp.Or(tt.heardHalf, time.Hour), MaxReplacements, pool.NewID)
		if got := strings.Join(HostsOf(added), " "); got != tt.want {
			t.Errorf("%s: orders %q (%v), want %q", name, got, err, tt.want)
		}
		if before := schema.Placed.Of("r").Get(tree).Replicas; added != nil && !slices.Equal(p.Replicas, append(before, added...)) {
			t.Errorf("%s: the plan does not only add: %+v", name, p)
		}
	}
}

func TestRepeatedRequestKeepsCopies(t *testing.T) {
	tree := memtree.Tree{}.With("defaults/copies", `{"copies":3}`)
	got := PlanRepeatedRequest(tree, "r", pool.Request{Copies: 2, ReplaceAfter: 60})
	want := change.Set(schema.WantedCopies.Of("r").To(schema.CopyPolicy{Copies: 3, ReplaceAfter: 60, Exact: true}))
	if !reflect.DeepEqual(got, []change.Op{want}) {
		t.Errorf("got %v, want %v", got, want)
	}
}
