package disk

import (
	"sync/atomic"
	"time"

	"mars/internal/sys/inplace"
)

// When Linux reads ahead, it marks one of the new pages. The read of that page finds it cached, and starts the next
// read ahead nevertheless, even with POSIX_FADV_RANDOM. No call shows the mark. So a sequential reader that has missed
// the cache stays under the watchdog, until it reaches a part of the disk that was cached before.

// Distances from the position of a sequential reader, in bytes.
const (
	maxSkip      = 1 << 20  // of its next read
	maxOvertaken = 8 << 20  // of its reads that are still in flight
	maxReadAhead = 32 << 20 // of the pages that the kernel has loaded for it
)

// overtakenTime is for how long after a read the earlier ones of its reader can follow.
const overtakenTime = time.Second

// readAheads has the latest sequential readers of a disk for which the kernel reads ahead. Concurrent updates can lose
// a step, which the next read makes up for.
type readAheads struct {
	readers [16]sequentialReader
}

type sequentialReader struct {
	position atomic.Int64 // the end of its furthest read; 0: there is no reader
	moved    atomic.Int64 // when, by sinceStart
}

var processStart = time.Now()

func sinceStart() int64 { return int64(time.Since(processStart)) }

func (r *sequentialReader) moveTo(position int64) {
	r.moved.Store(sinceStart())
	r.position.Store(position)
}

// noteMiss adds a reader if the kernel may read ahead for a read that has missed the cache.
func (a *readAheads) noteMiss(off, end int64, cache *residency) {
	startsReadAhead := off == 0 || end-off > inplace.MaxCold || cache.has(off-1)
	if startsReadAhead {
		a.leastRecent().moveTo(end)
	}
}

func (a *readAheads) leastRecent() *sequentialReader {
	oldest := &a.readers[0]
	for i := range a.readers {
		r := &a.readers[i]
		if r.position.Load() == 0 {
			return r
		}
		if r.moved.Load() < oldest.moved.Load() {
			oldest = r
		}
	}
	return oldest
}

// follow reports whether a read belongs to one of the readers, and moves that reader to its end.
func (a *readAheads) follow(off, end int64, cache *residency) bool {
	for i := range a.readers {
		r := &a.readers[i]
		position := r.position.Load()
		switch {
		case position == 0, off > position+maxSkip, end < position-maxOvertaken:
		case end <= position:
			if sinceStart()-r.moved.Load() < int64(overtakenTime) {
				return true
			}
		case cache.hasAll(off, end) && cache.has(end+maxReadAhead):
			r.position.Store(0)
		default:
			r.moveTo(end)
			return true
		}
	}
	return false
}
