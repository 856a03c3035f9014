package diskstate

import (
	"math"
	"testing"

	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
	"mars/symlinktree"
)

// upgraded is a tree in which a has run version 0.6 since a stamp.
type upgraded struct {
	memtree.Tree
	since symlinktree.Stamp
}

func (u upgraded) Entry(path string) (symlinktree.Entry, bool) {
	e, exists := u.Tree.Entry(path)
	if schema.Capability.Row.Matches(path) {
		e.Stamp = u.since
	}
	return e, exists
}

func TestDoubt(t *testing.T) {
	const replicas = `"replicas":[{"host":"a","id":"aaaaaaaa"},{"host":"b","id":"bbbbbbbb"}]}`
	const start, later = "log-000000003-a,0,0", "log-000000003-a,200,0"
	fresh := memtree.Tree{}.With("size", "4096", "placement", `{"log":3,"creator":"aaaaaaaa",`+replicas,
		"data-a", "/p/mars.r.aaaaaaaa", "pooled-a", `{"id":"aaaaaaaa","used":true}`, "replay-a", start,
		"data-b", "/p/mars.r.bbbbbbbb", "pooled-b", `{"id":"bbbbbbbb","used":true}`, "replay-b", start)
	path, level := schema.Capability.Of("a").To(schema.Capable{Level: 6, Tag: "x"})
	fresh[path] = level
	fresh[schema.Buildtag.Of("a").Path] = "x"
	marked := fresh.With("replay-a", later, "actual-a/unwritten", "log-000000003-a,200")
	if UnwrittenDoubt(upgraded{marked, math.MaxInt64}, "r") == "" {
		t.Error("a proof counts although another release has run since")
	}
	for name, tt := range map[string]struct {
		links []string
		empty bool
	}{
		"new":                    {nil, true},
		"only marks":             {[]string{"replay-a", later, "actual-a/unwritten", "log-000000003-a,200"}, true},
		"a write":                {[]string{"replay-a", later}, false},
		"a write after marks":    {[]string{"replay-a", later, "actual-a/unwritten", "log-000000003-a,100"}, false},
		"a write on the other":   {[]string{"replay-b", later}, false},
		"an unknown history":     {[]string{"replay-b", "log-000000005-b,0,0"}, false},
		"emergency mode":         {[]string{"actual-a/is-emergency", "1"}, false},
		"a faked sync":           {[]string{"faked-b", "1"}, false},
		"a former member":        {[]string{"data-b", ".deleted"}, false},
		"a disk outside":         {[]string{"data-c", "/dev/c", "replay-c", start}, false},
		"moved into pools later": {[]string{"placement", "{" + replicas}, false},
	} {
		if doubt := UnwrittenDoubt(upgraded{fresh.With(tt.links...), 1}, "r"); (doubt == "") != tt.empty {
			t.Errorf("%s: the doubt is %q", name, doubt)
		}
	}
}
