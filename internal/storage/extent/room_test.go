package extent

import (
	"context"
	"testing"

	"mars/internal/format/logrecord"
)

// backlogged returns an index with 100 records of 1,000 bytes of log, which write so many different blocks.
func backlogged(blocks int64) *Index {
	x := NewIndex(logrecord.Position{}, Limits{Extents: 1 << 20})
	for i := range int64(100) {
		x.Add(Extent{Off: i % blocks * 4096, Len: 512, Pos: i * 1000}, "", (i+1)*1000)
	}
	return x
}

func TestBacklogCost(t *testing.T) {
	for _, test := range []struct {
		name          string
		blocks, limit int64
		want          float64 // extents that have to be written back for 10,000 bytes of log
	}{
		{"no limit", 100, 0, 0},
		{"at the limit", 100, 100_000, 0},
		{"a quarter above it, writers are twice as fast as the disk", 100, 80_000, 5},
		{"half above it, they are as fast", 100, 66_667, 10},
		{"far above it, they are half as fast", 100, 1000, 20},
		{"overwrites cost the disk less", 10, 66_667, 1},
	} {
		x := backlogged(test.blocks)
		x.LimitBacklog(test.limit)
		if got := float64(x.BacklogCost(10_000)) / oneExtent; got < test.want-0.01 || got > test.want+0.01 {
			t.Errorf("%s: the cost is %.2f extents, want %v", test.name, got, test.want)
		}
		if x.BacklogExceeded() != (test.want > 0) {
			t.Errorf("%s: BacklogExceeded is %t", test.name, x.BacklogExceeded())
		}
	}
}

// The backlog is the log of all memtables, also after writeback and after a recovery has replaced them.
func TestBacklogFollowsMemtables(t *testing.T) {
	x := backlogged(100)
	check := func(after string, want int64) {
		t.Helper()
		if got := x.Backlog(); got != want || x.Stats().LogBytes != want {
			t.Errorf("after %s the backlog is %d, and the memtables have %d; want %d", after, got, x.Stats().LogBytes, want)
		}
	}
	check("the writes", 100_000)
	oldest := x.newest()
	x.BeginLog(&Log{Name: logrecord.Name{Seq: 2}})
	x.Add(Extent{Len: 512}, "", 700)
	check("a rotation", 100_700)
	x.FreeOldest(oldest)
	x.DropOldest()
	check("writeback", 700)
	x.Replace(backlogged(10))
	check("a recovery", 100_000)
}

func TestThrottleLeavesNoDebt(t *testing.T) {
	x := backlogged(100)
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	noFault := func() error { return nil }
	if err := x.Throttle(expired, func() int64 { return 50 * oneExtent }, noFault); err == nil {
		t.Fatal("a writer has passed, although nothing was written back")
	}
	writesOneBack := func() error {
		x.AddWrittenBack(1)
		return nil
	}
	if err := x.Throttle(t.Context(), func() int64 { return oneExtent }, writesOneBack); err != nil || x.WrittenBack() != oneExtent {
		t.Errorf("the next writer has waited for %d extents instead of one: %v", x.WrittenBack()/oneExtent, err)
	}
}
