package rules

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/cluster/model/desired"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/testkit/memtree"
)

// twoSites returns a and b in the east, and c and d in the west, each with 100M free. The resource r is on a and c.
func twoSites() memtree.Tree {
	t := memtree.Tree{schema.NewResources.Path: `{"verify-interval":"7d"}`}.With("size", "1048576", "primary", "a", "actual-a/is-primary", "1",
		"defaults/copies", `{"copies":2}`, "defaults/retention", "7200,0,0", "defaults/archive", `{"target":"t","keep":7200}`,
		"placement", `{"creator":"aaaaaaaa","replicas":[{"host":"a","pool":"p","id":"aaaaaaaa"},{"host":"c","pool":"p","id":"cccccccc"}]}`)
	for i, site := range []string{"east", "east", "west", "west"} {
		host := string(rune('a' + i))
		t["ips/ip-"+host], t[schema.Time.Of(host).Path], t[schema.Target.Of(host, "t").Path] = "10.0.0.1", "2000.000000000", `{"address":"/t"}`
		t[schema.Buildtag.Of(host).Path] = "x"
		t[schema.Pool.Of(host, "p").Path] = fmt.Sprintf(`{"build":"x","kind":"dir","free":%d,"labels":{"site":%q}}`, 100<<20, site)
		if i%2 == 0 {
			t = t.With("data-"+host, "/p/mars.r."+strings.Repeat(host, 8), "replay-"+host, "log-000000001-a,0,0",
				"syncstatus-"+host, "1048576", "actsize-"+host, "1048576", "actual-"+host+"/is-attached", "1")
		}
	}
	return t
}

// planOf returns the plan on node b, and its differences or its mistakes as text.
func planOf(t *testing.T, tree memtree.Tree, file string, force bool, silent ...string) (DesiredPlan, string) {
	t.Helper()
	st, err := desired.Parse([]byte(file))
	if err != nil {
		t.Fatal(err)
	}
	plan, err := NewDesiredPlan(t.Context(), &status.Context{Tree: tree, Node: "b", Host: "b", Now: 2000e9, Real: time.Unix(2000, 0), Window: time.Minute}, st, silent, force)
	if err != nil {
		return plan, err.Error()
	}
	all := slices.Clone(plan.Cluster)
	for _, g := range plan.Resources {
		if g.Err != nil {
			return plan, "held back: " + g.Err.Error()
		}
		all = append(all, g.Differences...)
	}
	return plan, fmt.Sprint(all)
}

func TestPlanStopsWhenCancelled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	file := desired.State{Resources: []desired.Resource{{Name: "r"}}}
	if _, err := NewDesiredPlan(ctx, &status.Context{Tree: twoSites()}, file, nil, false); !errors.Is(err, context.Canceled) {
		t.Errorf("the plan ends with %v", err)
	}
}

// The volumes that a file lacks stay, so they count for the limit.
func TestPlanCountsPresentVolumes(t *testing.T) {
	layout := volume.Layout{}.Grow(volume.First, 1<<20)
	for i := range volume.Max - 1 {
		layout = layout.Grow(fmt.Sprint("v", i), 1<<20)
	}
	tree := twoSites().With("size", layout.String())
	if _, got := planOf(t, tree, "resources: {r: {volumes: {wal: 1M}}}", false); !strings.Contains(got, "it would have 33 volumes") {
		t.Errorf("the plan is %s", got)
	}
}

// Allocations stand for the work, because time varies with the load of the machine.
func TestPlanGrowsLinearly(t *testing.T) {
	work := func(services int) float64 {
		var file strings.Builder
		file.WriteString("resources:\n")
		for i := range services {
			fmt.Fprintf(&file, " n%d: {size: 128K, mount: /srv/%[1]d, units: [u%[1]d], address: 10.1.%d.%d/16}\n", i, i/200, i%200+1)
		}
		return testing.AllocsPerRun(1, func() {
			if plan, text := planOf(t, twoSites(), file.String(), false); !strings.HasPrefix(text, "[") || len(plan.Resources) != services {
				t.Fatalf("the plan is %.200s", text)
			}
		})
	}
	if few, many := work(50), work(500); many > 12*few {
		t.Errorf("ten times the services take %.1f times the work", many/few)
	}
}

func TestPlan(t *testing.T) {
	const res, voting = "resources:\n ", "voters: 3\nresources:\n "
	for _, tt := range []struct {
		file, want string
		force      bool
		silent     string
	}{
		{file: res + "r:", want: "[]"},
		{file: res + "r: {size: 1024K, retention: 120m, archive: {target: t, keep: 2h, interval: 10s}}", want: "[]"},
		{file: res + "n: {size: 1M}", want: "[size 1M verify-interval 7d]"},
		{file: "defaults:", want: "[defaults.verify-interval 7d -> unset]"},
		{file: "defaults: {verify-interval: 7d, block-size: 4K}\n" + res + "r:", want: "[defaults.block-size 4096 verify-interval 30d -> 7d]"},
		{file: res + "r: {size: 2M, volumes: {v: 1M}, copies: 3, sync-mode: sync 2}", want: "[size 1M -> 2M volumes.v 1M copies 2 -> 3 sync-mode async -> sync 2]"},
		{file: res + "r:\n  size: 512K", force: true, want: "line 3: size: it cannot shrink"},
		{file: res + strings.Repeat("n", 60) + ": {size: 1M, volumes: {wal: 1M}}", want: "has more than 63 characters"},
		{file: res + "r: {size: 2M}", silent: "c", want: "c does not answer"},
		{file: res + "r: {block-size: 4K}", force: true, want: "unusable"},
		{file: res + "r: {retention: 1h}", want: "keeps less"},
		{file: "defaults: {archive: off}\n" + res + "r:", want: "line 3: archive: off keeps less"},
		{file: res + "r: {retention: 1h}", force: true, want: "[retention 2h -> 1h]"},
		{file: res + "r: {copies: 5}", want: "line 2: copies: no node"},
		{file: res + "r: {size: 1.1M}", want: "[size 1M -> 1128K]"},
		{file: res + "r: {size: 0.999M}", want: "[]"},
		{file: res + "n:", want: "needs a size"},
		{file: res + "n: {size: 20}", want: "write a unit"},
		{file: res + "n: {size: 1M, copies: manual}", want: "only for an existing"},
		{file: res + "n: {size: 1M, copies: 3, spread: site}", want: "only 2 of 3"},
		{file: res + "n: {size: 1M, spread: rack}", want: "no pool has the label"},
		{file: res + "n: {size: 60M}\n o: {size: 60M}\n p: {size: 30M, volumes: {v: 30M}}", want: "line 4: copies: no node"},
		{file: res + "r: {size: 70M}\n n: {size: 60M, copies: 3}", want: "only 2 of 3"},
		{file: res + "n: {size: 1M, archive: {target: u, keep: 7d}}", want: "no node has the backup target u"},
		{file: res + "n: {size: 1M, sync-mode: sync 2}", want: "needs 3 copies"},
		{file: res + "r: {auto-failover: {max-loss: 5s}}", want: "no voters"},
		{file: voting + "r: {auto-failover: on}", want: "max-loss"},
		{file: voting + "r: {auto-failover: {max-loss: 1ms}}", want: "must be from"},
		{file: voting + "r: {auto-failover: {max-loss: 5s, to: d}}", want: "d is no member"},
		{file: voting + "r: {auto-failover: {max-loss: 5s}}", silent: "c", force: true, want: "c is unreachable"},
		{file: "voters: 3", silent: "c", want: "[voters none -> a b d]"},
		{file: "voters: 5", want: "only 4 can"},
		{file: "voters: [a, b, x]", want: "line 1: voters: x is not"},
	} {
		if _, got := planOf(t, twoSites(), tt.file, tt.force, tt.silent); !strings.Contains(got, tt.want) {
			t.Errorf("%q: %s, want %s", tt.file, got, tt.want)
		}
	}
}

func TestPrimariesAreSpread(t *testing.T) {
	file, roles := "defaults: {spread: site}\nresources:\n", map[string]int{"a": 1}
	for i := range 11 {
		file += fmt.Sprintf(" n%d: {size: %dM}\n", i, 1+i)
	}
	plan, _ := planOf(t, twoSites(), file, false)
	for _, g := range plan.Resources {
		roles[g.Request.Preferred[0]]++
	}
	if got := fmt.Sprint(roles); got != "map[a:3 b:3 c:3 d:3]" {
		t.Errorf("the roles are %s", got)
	}
}

// That also holds for states that apply would refuse to make.
func TestExportChangesNothing(t *testing.T) {
	for _, links := range [][]string{
		{"placement", ".deleted", "defaults/copies", ".deleted"},
		{"defaults/copies", `{"copies":7,"pool":"gone"}`, "sync-mode", "sync,5", "defaults/block-size", "4096"},
		{"defaults/auto-failover", `{"switch":"off","max_loss":5000000000}`, "defaults/check-limits", "lag=0.5:2,rest=3:4"},
		{"defaults/auto-failover", `{"switch":"pause","flapped":true,"to":["x"],"min_copies":2}`, "defaults/check-limits", "broken"},
	} {
		tree := twoSites().With(links...)
		tree[schema.NewResources.Path] = `{"copies":"3","spread":"site","follow":"on","archive":"gone","archive.keep":"7d"}`
		file := string(desired.Format(desired.Read(tree)))
		if _, got := planOf(t, tree, file, false, "a", "c"); got != "[]" {
			t.Errorf("%s\n%s", got, file)
		}
	}
}

func TestObstacleHoldsBackOnlyItsResource(t *testing.T) {
	for _, blocked := range []string{"r: {size: 2M}", "r: {copies: 5}", "r: {auto-failover: {max-loss: 5s}}", "big: {size: 1M, copies: 4}"} {
		plan, text := planOf(t, twoSites(), "voters: 3\nresources:\n "+blocked+"\n n: {size: 1.1M}", false, "c")
		other := plan.Resources[1]
		if !strings.HasPrefix(text, "held back") || other.Err != nil || other.Request == nil || len(other.Notes) != 1 {
			t.Errorf("%s: %s, and the other goal is %+v", blocked, text, other)
		}
	}
}

func TestWordsThatEndSettings(t *testing.T) {
	tree := twoSites().With("sync-mode", "sync,1", "verify-interval", "3600", "defaults/check-limits", "lag=1:2",
		"defaults/copies", `{"copies":2,"pool":"p","spread":"site","replace_after":3600}`)
	for _, k := range desired.Keys {
		if k == desired.BlockSize || k == desired.Copies { // a resource in pools always has them
			continue
		}
		for _, word := range []string{"off", "no", "None", "false"} {
			plan, text := planOf(t, tree, fmt.Sprintf("resources: {r: {%s: %s}}", k.Name, word), true)
			got := desired.SpecOf(tree, "r").With(plan.Resources[0].Settings).Text(k)
			if want := new(desired.Spec).Text(k); got != want || !strings.HasPrefix(text, "[") {
				t.Errorf("%s: %s gives %s, want %s: %s", k.Name, word, got, want, text)
			}
		}
	}
	tree[schema.Target.Of("a", "no").Path] = `{"address":"/norway"}`
	if _, text := planOf(t, tree, "voters: no\nresources: {r: {archive: {target: no, keep: 2h}}}", true); !strings.Contains(text, "-> {target: no") {
		t.Errorf("the name of a target is read as off: %s", text)
	}
}

func TestWordsThatEndOptions(t *testing.T) {
	tree := twoSites().With("sync-mode", "sync,1", "defaults/auto-failover", `{"switch":"on"}`)
	valueOf := func(option, word string) string {
		plan, text := planOf(t, tree, fmt.Sprintf("resources: {r: {auto-failover: {%s: %s}}}", option, word), true)
		if len(plan.Resources) == 0 {
			return text
		}
		return desired.Spec{}.With(plan.Resources[0].Settings).Text(desired.AutoFailover)
	}
	for _, option := range desired.AutoFailover.Fields[1:] {
		for _, word := range []string{"off", "no", "None", "false"} {
			want := "on"
			if option.Name == "min-copies" {
				want = "{switch: on, min-copies: 1}"
			}
			if got := valueOf(option.Name, word); got != want {
				t.Errorf("%s: %s gives %s", option.Name, word, got)
			}
		}
	}
	tree[schema.Address.Of("no").Path] = "192.0.2.1"
	if got := valueOf("to", "no"); !strings.Contains(got, "to: no") {
		t.Errorf("the name of a node is read as off: %s", got)
	}
}

func TestPlanOfMinCopies(t *testing.T) {
	const keys = "sync-mode: sync, auto-failover: "
	const none, ofOlderVersion, byDefault = `{"switch":"off"}`, `{"switch":"on"}`, `{"switch":"on","min_copies":2,"min_copies_is_default":true}`
	for _, tt := range []struct{ stored, resource, want string }{
		{none, "n: {size: 1M, " + keys + "on}", "with 2 copies one failure blocks all commits"},
		{none, "n: {size: 1M, copies: 3, " + keys + "on}", "auto-failover on"},
		{none, "n: {size: 1M, " + keys + "{min-copies: 1}}", "min-copies: 1"},
		{none, "n: {size: 1M, " + keys + "{min-copies: 2}}", "min-copies: 2"},
		{none, "r: {" + keys + "on}", "one failure blocks all commits"},
		{ofOlderVersion, "r: {" + keys + "on}", "[]"},
		{ofOlderVersion, "r: {" + keys + "{after: 9s}}", "-> {switch: on, after: 9s, min-copies: 1}"},
		{ofOlderVersion, "r: {" + keys + "{min-copies: 2}}", "-> {switch: on, min-copies: 2}"},
		{byDefault, "r: {" + keys + "on}", "[]"},
		{byDefault, "r: {copies: 3, sync-mode: sync 2}", "with 3 copies one failure blocks all commits"},
	} {
		tree := twoSites().With("sync-mode", "sync,1", "defaults/auto-failover", tt.stored)
		tree[schema.Voters.Path] = `{"nodes":["a","b","c"],"id":"7"}`
		if _, got := planOf(t, tree, "resources: {"+tt.resource+"}", false); !strings.Contains(got, tt.want) {
			t.Errorf("%s with %s stored gives %s, want %s", tt.resource, tt.stored, got, tt.want)
		}
	}
}
