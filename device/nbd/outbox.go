package nbd

import (
	"errors"
	"math"
	"sync"
	"time"

	"mars/device/internal/request"
)

// outbox queues and sends the replies of one connection, and limits its requests in flight.
//
// A goroutine that finds no writer becomes the writer. The connection's own goroutine waits until the client has taken
// its replies (send). Workers and callbacks of the backend must not wait (post): what the socket does not take at once
// is left to a new goroutine. While one goroutine writes, others only queue, and the writer sends their replies
// together in its next call.
type outbox struct {
	w           wire
	maxRequests int
	maxBytes    int64
	budget      *budget // budget of the clients' memory, which includes heldBytes

	mu        sync.Mutex
	cond      sync.Cond // signals free room, or that nothing is queued; only the connection's goroutine waits for it
	queue     []*buffer
	writing   bool
	err       error // error of the socket; nothing is sent any more
	waiting   int   // requests that workers or Backend.Sync will answer
	syncs     int   // those of them that Backend.Sync will answer
	heldBytes int64 // reserved for replies to those requests, and queued; changed by addHeld
	sent      int64 // completed writes to the socket

	syncWaits []*request.Wait // the requests that syncs counts
	withdrawn bool            // another process answers them

	// Used by the writer only.
	batch []*buffer
	vec   [][]byte
}

func newOutbox(w wire, cfg Config, shared *budget) *outbox {
	o := &outbox{w: w, maxRequests: cfg.MaxInFlight, maxBytes: cfg.MaxInFlightBytes, budget: shared}
	o.cond.L = &o.mu
	return o
}

// waitRoom waits until the connection may take another request, and returns how many.
func (o *outbox) waitRoom() (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.err == nil && (o.waiting >= o.maxRequests || o.heldBytes >= o.maxBytes) {
		o.cond.Wait()
	}
	return o.maxRequests - o.waiting, o.err
}

// liftRequestLimit ends a waitRoom that only syncs block. No more is read from the socket, so memory stays limited.
func (o *outbox) liftRequestLimit() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.maxRequests = math.MaxInt
	o.cond.Signal()
}

// addHeld adds n to heldBytes and to the budget. The caller holds o.mu.
func (o *outbox) addHeld(n int64) {
	o.heldBytes += n
	o.budget.add(n)
}

// sending returns the number of completed writes, and whether one is in progress.
func (o *outbox) sending() (sent int64, now bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.sent, o.writing
}

// inFlight returns the number of requests that another goroutine will answer.
func (o *outbox) inFlight() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.waiting
}

// waitBytes waits until heldBytes is below its limit.
func (o *outbox) waitBytes() {
	o.mu.Lock()
	for o.err == nil && o.heldBytes >= o.maxBytes {
		o.cond.Wait()
	}
	o.mu.Unlock()
}

// fits reports whether reserve would return without waiting.
func (o *outbox) fits(n int64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.err != nil || o.heldBytes == 0 || o.heldBytes+n <= o.maxBytes
}

// reserve counts a request that another goroutine will answer by post, with at most n bytes. It waits for room, so the
// caller must have flushed its replies.
func (o *outbox) reserve(n int64) {
	o.mu.Lock()
	for o.err == nil && o.heldBytes != 0 && o.heldBytes+n > o.maxBytes {
		o.cond.Wait()
	}
	o.waiting++
	o.heldBytes += n // the caller has added n to the budget
	o.mu.Unlock()
}

// expectSync counts requests that Backend.Sync will answer by postSync.
func (o *outbox) expectSync(s *request.Wait) {
	o.mu.Lock()
	o.waiting += len(s.Tags)
	o.syncs += len(s.Tags)
	s.Index, o.syncWaits = len(o.syncWaits), append(o.syncWaits, s)
	o.mu.Unlock()
}

// postSync queues the replies to requests that expectSync has counted. It never waits.
func (o *outbox) postSync(b *buffer, s *request.Wait) {
	o.mu.Lock()
	if o.withdrawn {
		o.mu.Unlock()
		b.free()
		return
	}
	last := len(o.syncWaits) - 1
	o.syncWaits[s.Index], o.syncWaits[last].Index = o.syncWaits[last], s.Index
	o.syncWaits = o.syncWaits[:last]
	o.syncs -= len(s.Tags)
	o.deliver(len(s.Tags), b)
}

// send queues replies of the connection's goroutine and sends them, unless another goroutine is the writer.
func (o *outbox) send(list []*buffer) {
	o.mu.Lock()
	isWriter := o.enqueue(list)
	o.mu.Unlock()
	if isWriter {
		o.writeQueue(true)
	}
}

// post queues one reply each to requests that reserve has counted with `reserved` bytes in all. It never waits.
func (o *outbox) post(reserved int64, replies ...*buffer) {
	o.mu.Lock()
	o.addHeld(-reserved)
	o.deliver(len(replies), replies...)
}

// deliver queues the replies to waiting requests. The caller holds o.mu, and deliver unlocks it.
func (o *outbox) deliver(requests int, replies ...*buffer) {
	o.waiting -= requests
	isWriter := o.enqueue(replies)
	o.cond.Signal()
	o.mu.Unlock()
	if isWriter {
		o.writeQueue(false)
	}
}

// enqueue adds replies to the queue and reports whether the caller has become the writer. The caller holds o.mu.
func (o *outbox) enqueue(list []*buffer) bool {
	if o.err != nil {
		for _, b := range list {
			b.free()
		}
		return false
	}
	for _, b := range list {
		o.queue = append(o.queue, b)
		o.addHeld(b.size())
	}
	if o.writing || len(o.queue) == 0 {
		return false
	}
	o.writing = true
	return true
}

// maxVec is the maximum of buffers in one system call. Linux accepts 1024 (UIO_MAXIOV).
const maxVec = 512

// maxBatch is the maximum of bytes in one write, unless a single reply is larger. A completed write counts as progress
// of the client, so it must be possible on a slow network within StallTimeout.
const maxBatch = 1 << 20

// nextBatch returns how many buffers of the queue are sent together, at least one. Only the last can have pages. The
// caller holds o.mu.
func (o *outbox) nextBatch() (n int) {
	for size := int64(0); n < min(len(o.queue), maxVec); n++ {
		size += o.queue[n].size()
		if n > 0 && size > maxBatch {
			break
		}
		if o.queue[n].pages != nil {
			return n + 1
		}
	}
	return n
}

// writeQueue sends the queue until it is empty. The caller is the writer. If wait is false and the socket is full, or
// pages have to follow, a new goroutine continues.
func (o *outbox) writeQueue(wait bool) {
	var sent int64
	for {
		o.mu.Lock()
		o.addHeld(-sent)
		o.sent++
		if o.err != nil || len(o.queue) == 0 {
			o.writing = false
			o.cond.Signal()
			o.mu.Unlock()
			return
		}
		if sent > 0 {
			o.cond.Signal()
		}
		n := o.nextBatch()
		o.batch = append(o.batch[:0], o.queue[:n]...)
		rest := copy(o.queue, o.queue[n:])
		clear(o.queue[rest:])
		o.queue = o.queue[:rest]
		o.mu.Unlock()

		o.vec = o.vec[:0]
		sent = 0
		for _, b := range o.batch {
			o.vec = append(o.vec, b.bytes())
			sent += b.size()
		}
		if !wait {
			n, err := o.w.TryWritev(o.vec)
			if err == nil && int64(n) < sent {
				go o.finishBatch(n, sent)
				return
			}
			o.batchDone(err)
			continue
		}
		o.batchDone(o.writeRest(o.vec))
	}
}

// finishBatch continues the write of a batch of which n bytes are sent.
func (o *outbox) finishBatch(n int, sent int64) {
	o.vec = o.vec[:0]
	for _, b := range o.batch {
		o.vec = append(o.vec, b.bytes())
	}
	o.batchDone(o.writeRest(consume(o.vec, n)))
	o.mu.Lock()
	o.addHeld(-sent)
	o.mu.Unlock()
	o.writeQueue(true)
}

// writeRest sends the remaining bytes of the batch, and then its pages.
func (o *outbox) writeRest(vec [][]byte) error {
	if err := o.w.Writev(vec); err != nil {
		return err
	}
	if pages := o.batch[len(o.batch)-1].pages; pages != nil {
		return sendPages(o.w, pages)
	}
	return nil
}

// batchDone frees the batch and records an error of the socket.
func (o *outbox) batchDone(err error) {
	for i, b := range o.batch {
		b.free()
		o.batch[i] = nil
	}
	if err != nil {
		o.fail(err)
	}
}

// fail drops all replies, queued now or later, and wakes the connection.
func (o *outbox) fail(err error) {
	o.mu.Lock()
	if o.err == nil {
		o.err = err
		for i, b := range o.queue {
			o.addHeld(-b.size())
			b.free()
			o.queue[i] = nil
		}
		o.queue = nil
	}
	o.cond.Signal()
	o.mu.Unlock()
	o.w.Shutdown()
}

var errUnanswered = errors.New("the client disconnected while a FLUSH waited for other members")

// waitPending waits until no other goroutine will post replies. It waits for syncs no longer than timeout: they can
// depend on other nodes, and so take for ever. Their replies are dropped.
func (o *outbox) waitPending(timeout time.Duration) {
	if len(o.withdrawSyncs(timeout)) > 0 {
		o.fail(errUnanswered)
	}
}

// withdrawSyncs waits until no other goroutine will post replies, but for syncs no longer than timeout. It returns the
// handles of the requests that still wait then. They get no reply.
func (o *outbox) withdrawSyncs(timeout time.Duration) (handles []uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.waiting > o.syncs {
		o.cond.Wait()
	}
	if o.syncs == 0 {
		return nil
	}
	// This waits although the client has disconnected (o.err): its FLUSH still uses the backend.
	inTime := true
	timer := time.AfterFunc(timeout, func() {
		o.mu.Lock()
		inTime = false
		o.cond.Signal()
		o.mu.Unlock()
	})
	defer timer.Stop()
	for o.waiting > 0 && inTime {
		o.cond.Wait()
	}
	for _, s := range o.syncWaits {
		handles = append(handles, s.Tags...)
	}
	o.withdrawn = true
	o.syncWaits = nil
	o.waiting = 0
	o.syncs = 0
	return handles
}

// waitSent waits until all replies are sent or the socket is broken.
func (o *outbox) waitSent() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.writing || (o.err == nil && len(o.queue) > 0) {
		o.cond.Wait()
	}
	return o.err
}
