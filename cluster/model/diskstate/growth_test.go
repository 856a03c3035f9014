package diskstate

import (
	"strings"
	"testing"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// links is a tree whose links were written in this order.
type links []string

func (l links) Entry(path string) (e symlinktree.Entry, ok bool) {
	for i, link := range l {
		if name, value, _ := strings.Cut(link, "="); "resource-r0/"+name == path {
			e, ok = symlinktree.Entry{Path: path, Value: value, Stamp: symlinktree.Stamp(i + 1)}, true
		}
	}
	return e, ok
}

func (l links) Get(path string) (string, bool) {
	e, ok := l.Entry(path)
	return e.Value, ok
}

func TestRead(t *testing.T) {
	const complete = "size=100 skip-check-b=1 syncstatus-b=100 actual-b/replica-size=100 "
	for _, c := range []struct {
		name, links string
		want        Sizes
	}{
		{"nothing grows", "", Sizes{100, 100, 0, true}},
		{"a resize was asked for", "grow-to=200", Sizes{100, 100, 200, true}},
		{"an old request", "grow-to=100", Sizes{100, 100, 0, true}},
		{"the request of an earlier resource", "grow-to=200 size=100", Sizes{100, 100, 0, true}},
		{"the member had zeroed a part before it ended", "syncstatus-b=200 grown-by-zeroes=100,300 size=300", Sizes{300, 200, 300, true}},
		{"the primary has grown", "grow-to=200 grown-by-zeroes=100,200 size=200", Sizes{200, 100, 200, true}},
		{"the member has missed two resizes", "grown-by-zeroes=100,300 size=300", Sizes{300, 100, 300, true}},
		{"the next resize was asked for", "grown-by-zeroes=100,200 size=200 grow-to=300", Sizes{200, 100, 300, true}},
		{"the member has zeroed its disk", "grown-by-zeroes=100,200 size=200 syncstatus-b=200", Sizes{200, 200, 0, true}},
		{"the new part is not zeroes", "size=200", Sizes{200, 200, 0, false}},
		{"the new part is not zeroes, although that was asked for", "grow-to=200 size=200", Sizes{200, 200, 0, false}},
		{"a copied part follows the zeroes", "grown-by-zeroes=100,200 size=300", Sizes{300, 300, 0, false}},
		{"a copied part precedes the zeroes", "grown-by-zeroes=200,300 size=300", Sizes{300, 300, 0, false}},
		{"the link grown-by-zeroes is broken", "grown-by-zeroes=100;200 size=200", Sizes{200, 200, 0, false}},
		{"replay may have written to the new part", "size=200 actual-b/replica-size=200 grown-by-zeroes=100,200", Sizes{200, 200, 0, false}},
		{"the replica is incomplete", "syncstatus-b=99 grown-by-zeroes=50,200 size=200", Sizes{200, 200, 0, false}},
		{"an incomplete replica ignores the request", "syncstatus-b=99 grow-to=200", Sizes{100, 100, 0, false}},
		{"set-replay has put in another disk", "skip-check-b=5,set-replay grown-by-zeroes=100,200 size=200", Sizes{200, 200, 0, false}},
		{"marsd has not opened the disk", "actual-b/replica-size=.deleted grown-by-zeroes=100,200 size=200", Sizes{200, 200, 0, false}},
		{"the link size has become smaller", "size=50", Sizes{50, 100, 0, true}},
		{"the resource was deleted", "size=.deleted grow-to=200", Sizes{}},
	} {
		if got := ReadSizes(links(strings.Fields(complete+c.links)), "r0", "b"); got != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestExtend(t *testing.T) {
	for _, c := range []struct{ before, next, want schema.Range }{
		{schema.Range{}, schema.Range{From: 100, To: 200}, schema.Range{From: 100, To: 200}},
		{schema.Range{From: 100, To: 200}, schema.Range{From: 200, To: 300}, schema.Range{From: 100, To: 300}},
		{schema.Range{From: 100, To: 200}, schema.Range{From: 250, To: 300}, schema.Range{From: 250, To: 300}}, // 200 to 250 was copied
		{schema.Range{From: 100, To: 300}, schema.Range{From: 200, To: 250}, schema.Range{From: 100, To: 250}}, // another primary was about to grow further
		{schema.Range{From: 200, To: 300}, schema.Range{From: 100, To: 400}, schema.Range{From: 100, To: 400}},
	} {
		if got := ExtendZeroed(c.before, c.next); got != c.want {
			t.Errorf("%v extended by %v is %v, want %v", c.before, c.next, got, c.want)
		}
	}
}
