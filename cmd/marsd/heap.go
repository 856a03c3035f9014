package main

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"mars/internal/sys/wait"
)

const (
	// trimInterval is how long marsd has to run without a garbage collection to count as idle.
	trimInterval = 15 * time.Second
	// minTrim is the least number of unused bytes that is worth a collection.
	minTrim = 16 << 20
	// At least 1/trimShare of the live bytes has to be unused, because a collection scans all live bytes.
	trimShare = 4
)

// trimHeap returns the unused part of the heap to the kernel whenever marsd has become idle. Go keeps as much room for
// garbage as there is live data, which only a busy marsd needs.
func trimHeap(ctx context.Context, interval time.Duration) {
	before := readHeap()
	for wait.Sleep(ctx, interval) == nil {
		now := readHeap()
		if now.worthTrimming(before) {
			debug.FreeOSMemory()
		}
		before = now
	}
}

// heapState is one sample of the statistics of the heap.
type heapState struct {
	collections uint64
	live        uint64 // bytes that the last collection has found in use
	held        uint64 // bytes of all objects, and of the free pages that the kernel has not got back
}

func readHeap() heapState {
	return heapState{
		collections: readMetric("/gc/cycles/total:gc-cycles"),
		live:        readMetric("/gc/heap/live:bytes"),
		held:        readMetric("/memory/classes/heap/objects:bytes") + readMetric("/memory/classes/heap/free:bytes"),
	}
}

// readMetric returns an integer of package runtime/metrics; 0 if this release of Go does not have it.
func readMetric(name string) uint64 {
	samples := []metrics.Sample{{Name: name}}
	metrics.Read(samples)
	if samples[0].Value.Kind() != metrics.KindUint64 {
		return 0
	}
	return samples[0].Value.Uint64()
}

// worthTrimming reports whether marsd was idle since an earlier state, and much of its heap is unused.
func (h heapState) worthTrimming(before heapState) bool {
	idle := h.collections == before.collections
	return idle && h.held >= h.live+max(minTrim, h.live/trimShare)
}
