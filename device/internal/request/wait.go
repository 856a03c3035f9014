package request

import (
	"sync"
	"time"

	"mars/internal/sys/latency"
)

// Wait is a group of requests that wait for Backend.Sync, or for the delay of a PacedBackend.
type Wait struct {
	Tags  []uint64 // of the requests; the front end does not change them
	Index int      // for the front end, to find the Wait in a list

	q     *Queue
	began time.Duration // since gaugeEpoch
	slot  int           // in Device.inflight
	took  *latency.Histogram
	fn    func(error) // the method done, bound once to save an allocation for each sync
}

var waits sync.Pool

func (q *Queue) newWait() *Wait {
	w, ok := waits.Get().(*Wait)
	if !ok {
		w = &Wait{}
		w.fn = w.done
	}
	w.q = q
	w.began = q.began
	w.slot = q.slot
	w.took = &q.dev.flushes
	return w
}

func (w *Wait) free() {
	w.q = nil
	w.took = nil
	w.Tags = w.Tags[:0]
	waits.Put(w)
}

// done is the callback of Backend.Sync. It does not block.
func (w *Wait) done(err error) {
	n := len(w.Tags)
	w.took.Add(time.Since(gaugeEpoch)-w.began, n)
	w.q.dev.inflight.end(w.slot, n)
	w.q.client.AnswerLater(w, err)
	w.free()
}

// heldAnswers are the writes of a batch whose answers a PacedBackend delays.
type heldAnswers struct {
	wait *Wait
	hold time.Duration
	sync bool // at least one of them has FUA
}

// add takes a write if hold is a delay, and reports whether it did.
func (h *heldAnswers) add(q *Queue, tag uint64, fua bool, hold time.Duration) bool {
	if hold <= 0 {
		return false
	}
	if h.wait == nil {
		h.wait = q.newWait()
	}
	h.wait.Tags = append(h.wait.Tags, tag)
	h.hold, h.sync = max(h.hold, hold), h.sync || fua
	return true
}

// start schedules the answers.
func (h *heldAnswers) start(q *Queue) {
	if h.wait == nil {
		return
	}
	answer, backend := h.wait.fn, q.backend
	q.expect(h.wait)
	if h.sync {
		time.AfterFunc(h.hold, func() { backend.Sync(answer) })
	} else {
		h.wait.took = &q.dev.writes
		time.AfterFunc(h.hold, func() { answer(nil) })
	}
}
