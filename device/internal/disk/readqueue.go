package disk

import (
	"sync"
	"time"

	"mars/internal/sys/inplace"
	"mars/internal/sys/linux"
)

// collectInterval is the most by which a readQueue notices late that its disk hangs, or that it is no longer needed.
const collectInterval = 20 * time.Millisecond

// readQueue has the direct reads in flight on one disk. One goroutine submits them, because that waits while the queue
// of the device is full. Another one collects all results, and gives the reads back at the deadline. An idle disk has
// none.
type readQueue struct {
	disk   *backing
	kernel *linux.AIOQueue

	// Guarded by disk.reads.mu.
	slots       [linux.AIODepth]queuedRead
	free        []int // indexes of slots
	unsubmitted []linux.AIORequest
	submitting  bool // a goroutine runs submitAll
}

type queuedRead struct {
	inplace.Read // zero once its owner has it back
	call         watchedCall
}

// directReads has the present readQueue of a disk.
type directReads struct {
	mu    sync.Mutex // not held during a call on the disk or of an owner
	queue *readQueue // nil: none
}

// Start implements inplace.File.
func (d *backing) Start(reads []inplace.Read) {
	queued := d.enqueue(reads)
	inplace.Finish(reads[queued:])
}

// enqueue puts as many reads as possible into the queue, and returns their number.
func (d *backing) enqueue(reads []inplace.Read) (queued int) {
	d.reads.mu.Lock()
	defer d.reads.mu.Unlock()
	if d.reads.queue == nil {
		d.reads.queue = startReadQueue(d)
	}
	q := d.reads.queue
	if q == nil {
		return 0
	}
	for _, r := range reads[:min(len(reads), len(q.free))] {
		call, err := d.reading.Begin()
		if err != nil {
			break
		}
		slot := q.free[len(q.free)-1]
		q.free = q.free[:len(q.free)-1]
		q.slots[slot] = queuedRead{r, call}
		q.unsubmitted = append(q.unsubmitted, linux.AIORequest{Slot: slot, Data: r.Data, Off: r.Place.Off})
		queued++
	}
	if queued > 0 && !q.submitting {
		q.submitting = true
		go q.submitAll()
	}
	return queued
}

// startReadQueue returns nil if the kernel has no queue for it.
func startReadQueue(d *backing) *readQueue {
	kernel := linux.TakeAIOQueue()
	if kernel == nil {
		return nil
	}
	q := &readQueue{disk: d, kernel: kernel, free: make([]int, linux.AIODepth)}
	for slot := range q.free {
		q.free[slot] = slot
	}
	go q.collect()
	return q
}

// submitAll submits requests until none is left.
func (q *readQueue) submitAll() {
	for requests := q.takeUnsubmitted(); requests != nil; requests = q.takeUnsubmitted() {
		q.submit(requests)
	}
}

// takeUnsubmitted returns nil if submitAll has to end.
func (q *readQueue) takeUnsubmitted() []linux.AIORequest {
	q.disk.reads.mu.Lock()
	defer q.disk.reads.mu.Unlock()
	requests := q.unsubmitted
	q.unsubmitted = nil
	q.submitting = requests != nil
	return requests
}

// submit passes requests to the kernel, and finishes those that it refuses.
func (q *readQueue) submit(requests []linux.AIORequest) {
	started := 0
	if f := q.disk.direct.open(q.disk.fd); f != nil {
		started = q.kernel.Submit(linux.AIORead, int(f.Fd()), requests)
	}
	var refused []inplace.Read
	for _, r := range requests[started:] {
		refused = q.endRead(refused, r.Slot, 0)
	}
	inplace.Finish(refused)
}

// collect finishes reads until the queue is idle.
func (q *readQueue) collect() {
	defer q.kernel.Release()
	var ended []inplace.Read
	for {
		results := q.kernel.Wait(1, collectInterval)
		if len(results) == 0 && q.retire() {
			return
		}
		ended = ended[:0]
		for _, result := range results {
			ended = q.endRead(ended, int(result.Slot), result.Bytes)
		}
		if q.disk.reading.Hang() != nil {
			ended = q.abandon(ended)
		}
		inplace.Finish(ended)
	}
}

// endRead frees a slot whose read has transferred some bytes. It appends the read to ended, unless that was abandoned.
func (q *readQueue) endRead(ended []inplace.Read, slot int, bytes int64) []inplace.Read {
	q.disk.reads.mu.Lock()
	r := q.slots[slot]
	q.slots[slot] = queuedRead{}
	q.free = append(q.free, slot)
	q.disk.reads.mu.Unlock()
	q.disk.reading.End(r.call)
	if r.Owner == nil {
		return ended
	}
	if bytes == int64(len(r.Data)) {
		r.Outcome = inplace.Complete
	}
	return append(ended, r.Read)
}

// abandon appends all reads in flight to ended. Their slots stay in use, and the disk hangs, until the kernel ends them.
func (q *readQueue) abandon(ended []inplace.Read) []inplace.Read {
	q.disk.reads.mu.Lock()
	defer q.disk.reads.mu.Unlock()
	for i := range q.slots {
		if r := &q.slots[i].Read; r.Owner != nil {
			r.Outcome = inplace.Abandoned
			ended = append(ended, *r)
			*r = inplace.Read{}
		}
	}
	return ended
}

// retire takes the queue from its disk if no slot is in use.
func (q *readQueue) retire() bool {
	q.disk.reads.mu.Lock()
	defer q.disk.reads.mu.Unlock()
	if len(q.free) < linux.AIODepth {
		return false
	}
	q.disk.reads.queue = nil
	return true
}
