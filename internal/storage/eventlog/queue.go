package eventlog

import (
	"errors"
	"slices"
	"sync"
	"time"
)

// maxQueued is enough for a few events of each resource of a large node between two calls of Flush.
const maxQueued = 4096

// Queue takes events from the parts of marsd, which must not wait for a file. It keeps them while the file system is
// full. It is safe for concurrent use.
type Queue struct {
	now func() time.Time

	mu           sync.Mutex
	events       []Event
	droppedSince time.Time // zero: no event was dropped
}

// NewQueue returns a queue that dates events by that clock.
func NewQueue(now func() time.Time) *Queue { return &Queue{now: now} }

// Record adds events. If the queue is full, the log gets a gap instead. The last quarter is only for the class Changes.
func (q *Queue) Record(events ...Event) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, e := range events {
		if e.Time.IsZero() {
			e.Time = q.now()
		}
		if len(q.events) < maxQueued*3/4 || (len(q.events) < maxQueued && e.Class() == Changes) {
			q.events = append(q.events, e)
		} else {
			q.noteDropped(e.Time)
		}
	}
}

func (q *Queue) noteDropped(at time.Time) {
	if q.droppedSince.IsZero() || at.Before(q.droppedSince) {
		q.droppedSince = at
	}
}

// Flush submits the events. After an error they stay in the queue. Only one goroutine may call it.
func (q *Queue) Flush(d Dir) error {
	q.mu.Lock()
	events, droppedSince := slices.Clip(q.events), q.droppedSince
	q.droppedSince = time.Time{}
	q.mu.Unlock()

	gapErr := d.submitGap(droppedSince)
	submitErr := d.submitWhole(events)

	q.mu.Lock()
	defer q.mu.Unlock()
	if gapErr != nil {
		q.noteDropped(droppedSince)
	}
	if submitErr == nil {
		q.events = slices.Clone(q.events[len(events):])
	}
	return errors.Join(gapErr, submitErr)
}

// submitWhole is Submit, but leaves nothing behind after an error.
func (d Dir) submitWhole(events []Event) error {
	if len(events) == 0 {
		return nil
	}
	p, err := d.begin(events)
	switch {
	case p != nil && err != nil:
		return errors.Join(err, p.Discard())
	case p != nil:
		p.release()
	}
	return err
}

// submitGap lets the next Collect report a gap from that time on, unless it is zero.
func (d Dir) submitGap(from time.Time) error {
	if from.IsZero() {
		return nil
	}
	guard, err := d.Guard(from)
	if err == nil {
		guard.Abandon()
	}
	return err
}
