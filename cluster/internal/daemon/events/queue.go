package events

import (
	"sync"
	"time"

	"mars/internal/storage/eventlog"
)

// maxQueued is enough for a few events of each resource of a large node within one round.
const maxQueued = 4096

// Queue takes events from the parts of marsd, which must not wait for a file. It is safe for concurrent use.
type Queue struct {
	now func() time.Time

	mu           sync.Mutex
	events       []eventlog.Event
	droppedSince time.Time // zero: no event was dropped
}

// NewQueue returns a queue that dates events by that clock.
func NewQueue(now func() time.Time) *Queue { return &Queue{now: now} }

// Record adds an event. If the queue is full, the log gets a gap instead.
func (q *Queue) Record(e eventlog.Event) {
	if e.Time.IsZero() {
		e.Time = q.now()
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case len(q.events) < maxQueued:
		q.events = append(q.events, e)
	case q.droppedSince.IsZero() || e.Time.Before(q.droppedSince):
		q.droppedSince = e.Time
	}
}

func (q *Queue) take() (events []eventlog.Event, droppedSince time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	events, droppedSince = q.events, q.droppedSince
	q.events, q.droppedSince = nil, time.Time{}
	return events, droppedSince
}
