package resync

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"mars/symlinktree"
)

func TestTurns(t *testing.T) {
	requests := func(s string) (w []Wish) { // r0 can run, r1! cannot, r2* is running
		for f := range strings.FieldsSeq(s) {
			name := strings.TrimRight(f, "!*")
			w = append(w, Wish{symlinktree.Resource(name), !strings.Contains(f, "!"), strings.Contains(f, "*")})
		}
		return w
	}
	for _, tc := range []struct {
		limit    int
		prefer   string
		requests string
		want     string
	}{
		{0, "", "r0 r1 r2 r3", "r0 r1 r2 r3"},
		{1, "", "r3 r1 r0 r2", "r0"},
		{2, "", "r3 r1 r0 r2", "r0 r1"},
		{3, "", "r3 r1! r0 r2", "r0 r2 r3"},
		{1, "", "r0! r1! r2", "r2"},
		{1, "r2 r1", "r0 r1 r2 r3", "r2"},
		{2, "r2 r9 r1", "r0 r1 r2 r3", "r1 r2"},
		{3, "r2", "r0 r1 r2 r3", "r0 r1 r2"},
		{1, "r2", "r0 r1 r2 r3*", "r3"},    // a running sync continues
		{1, "r2", "r0 r1 r2* r3*", "r2"},   // the limit was lowered
		{2, "", "r0 r1 r2! r3*!", "r0 r1"}, // a paused one frees its slot
		{5, "", "r0 r1", "r0 r1"},
		{1, "", "", ""},
		{0, "", "r0!", ""},
		{-1, "", "r0 r1", "r0 r1"},
	} {
		turns := Turns(tc.limit, strings.Fields(tc.prefer), requests(tc.requests))
		var got []string
		for r := range turns {
			got = append(got, string(r))
		}
		slices.Sort(got)
		if s := strings.Join(got, " "); s != tc.want {
			t.Errorf("limit %d, order %q, requests %q: %q, want %q", tc.limit, tc.prefer, tc.requests, s, tc.want)
		}
	}
}

// Concurrent requests get no more slots than the limit.
func TestSlots(t *testing.T) {
	var s Slots
	got := make(chan bool, 20)
	for i := range 20 {
		go func() { got <- s.acquire(symlinktree.Resource(fmt.Sprint("r", i)), 3) }()
	}
	n := 0
	for range 20 {
		if <-got {
			n++
		}
	}
	if n != 3 {
		t.Fatalf("%d of 20 got one of 3 slots", n)
	}
	for r := range maps.Clone(s.running) {
		if !s.acquire(r, 1) {
			t.Error("a sync that has a slot is refused")
		}
		s.release(r)
	}
	if !s.acquire("x", 1) || s.release("y") || !s.release("x") {
		t.Error("a released slot is not free")
	}
}
