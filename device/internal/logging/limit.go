package logging

import (
	"context"
	"sync/atomic"
	"time"

	"mars/logfile"
)

// rotationTimeout is how long writers wait for the rotation of a log. After that the log has no limit.
const rotationTimeout = time.Second

// sizeLimit is the size at which the user of the engine rotates the log.
type sizeLimit struct {
	size    int64
	reached func()

	reported atomic.Pointer[logfile.Writer] // the last log for which reached was called
	waived   atomic.Pointer[logfile.Writer] // the last log that was not rotated in time
}

// SetLimit announces that each log will be rotated at size bytes; 0: at no size. The first write beyond that size calls
// reached, which must not block. Writers that get half of size further wait for the rotation.
func (l *Log) SetLimit(size int64, reached func()) {
	l.limit.Store(&sizeLimit{size: size, reached: reached})
	l.rep.Notify()
}

// Limit returns the size of SetLimit.
func (l *Log) Limit() int64 {
	if limit := l.limit.Load(); limit != nil {
		return limit.size
	}
	return 0
}

// obeyLimit reports a log that has reached its limit, and waits for the rotation of one that is far beyond it.
func (l *Log) obeyLimit() {
	for {
		limit := l.limit.Load()
		if limit == nil || limit.size == 0 {
			return
		}
		w := l.Writer()
		if w == nil || w.End() < limit.size {
			return
		}
		if limit.reported.Swap(w) != w {
			limit.reached()
		}
		mayGrow := w.End() < limit.size+limit.size/2 || limit.waived.Load() == w
		if mayGrow || l.failed.Load() != nil {
			return
		}
		l.awaitRotation(w, limit)
	}
}

// awaitRotation waits until the log or the limit has changed, or the log has failed.
func (l *Log) awaitRotation(w *logfile.Writer, limit *sizeLimit) {
	ctx, cancel := context.WithTimeout(l.ctx, rotationTimeout)
	defer cancel()
	err := l.rep.Await(ctx, func() (bool, error) {
		return l.Writer() != w || l.limit.Load() != limit || l.failed.Load() != nil, nil
	})
	if err != nil {
		limit.waived.Store(w)
	}
}
