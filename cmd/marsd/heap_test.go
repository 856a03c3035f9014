package main

import (
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

func TestWorthTrimming(t *testing.T) {
	const mib = 1 << 20
	before := heapState{collections: 7}
	for _, c := range []struct {
		name string
		now  heapState
		want bool
	}{
		{"idle after a burst", heapState{collections: 7, live: 60 * mib, held: 150 * mib}, true},
		{"busy", heapState{collections: 8, live: 60 * mib, held: 150 * mib}, false},
		{"little is unused", heapState{collections: 7, live: 5 * mib, held: 15 * mib}, false},
		{"a large index is in use", heapState{collections: 7, live: 2000 * mib, held: 2100 * mib}, false},
	} {
		if got := c.now.worthTrimming(before); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

func TestIdleHeapIsTrimmed(t *testing.T) {
	const burst = 8 * minTrim
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // only trimHeap can free the garbage
	debug.FreeOSMemory()
	limit := readHeap().held + burst/2
	runtime.KeepAlive(make([]byte, burst))
	if held := readHeap().held; held < limit {
		t.Fatalf("the heap has only %d bytes after a burst of %d", held, burst)
	}

	go trimHeap(t.Context(), time.Millisecond)
	testutil.WaitFor(t, time.Minute, "the kernel has the memory back", func() bool { return readHeap().held < limit })
}
