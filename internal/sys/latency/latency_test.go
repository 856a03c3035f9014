package latency

import (
	"slices"
	"sync"
	"testing"
	"time"
)

func TestRanges(t *testing.T) {
	if !slices.IsSorted(Bounds[:]) {
		t.Fatalf("the bounds are not sorted: %v", Bounds)
	}
	var h Histogram
	h.Add(0, 1)
	h.Add(Bounds[0], 2) // an upper bound belongs to its range
	h.Add(Bounds[0]+1, 3)
	h.Add(time.Hour, 4)
	h.Add(time.Hour, 0)
	c := h.Counts()
	if c.Ranges[0] != 3 || c.Ranges[1] != 3 || c.Ranges[len(Bounds)] != 4 || c.Sum != 5*Bounds[0]+3+4*time.Hour {
		t.Errorf("the counts are %+v", c)
	}
}

func TestConcurrent(t *testing.T) {
	var h Histogram
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for range 1000 {
				h.Add(time.Millisecond, 2)
			}
		})
	}
	wg.Wait()
	if c := h.Counts(); c.Ranges[6] != 8000 || c.Sum != 8*time.Second {
		t.Errorf("the counts are %+v, want 8000 of 1 ms", c)
	}
}

func BenchmarkAdd(b *testing.B) {
	var h Histogram
	for b.Loop() {
		h.Add(300*time.Microsecond, 1)
	}
}
