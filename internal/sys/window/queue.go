package window

import (
	"context"
	"errors"
	"sync/atomic"
)

// Request is a job that a Queue can repeat.
type Request struct {
	// Bytes is Job.Bytes.
	Bytes int64
	// Fetch returns the answer. It is idempotent, and may be nil.
	Fetch func(context.Context) ([]byte, error)
	// Commit takes the answer, once and in the order of the requests. Its error ends the Queue.
	Commit func(answer []byte) error
}

// Pause decides about a failed request. It waits and returns nil if the request is to be repeated, or else the error
// that ends the transfer.
type Pause func(context.Context, error) error

// Retry calls try until it succeeds, or until the Pause returns an error.
func (p Pause) Retry(ctx context.Context, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		if err := p(ctx, err); err != nil {
			return err
		}
	}
}

// Queue is a Window that continues after an outage: it pauses without holding any budget, and then repeats the requests
// after its last commit. One goroutine at a time calls its methods.
type Queue struct {
	ctx    context.Context
	pause  Pause
	window *Window
	err    error // the error that has ended the Queue

	requests  []Request
	started   int          // so many of the first requests are in window
	committed atomic.Int64 // ... and so many of these are done
}

// fetchError is an error of Request.Fetch.
type fetchError struct{ error }

// Run passes a Queue to produce, and returns when all requests have ended. budget and depth are as for New.
func Run(ctx context.Context, budget *Budget, depth int, pause Pause, produce func(*Queue) error) error {
	q := &Queue{ctx: ctx, pause: pause, window: New(ctx, budget, depth)}
	if err := produce(q); err != nil {
		q.window.fail(err)
		_ = q.window.Wait() // err is the cause
		return err
	}
	for q.err == nil && !q.drain() {
		q.start()
	}
	return q.err
}

// Go waits until the window has room, and starts a request. It returns the error that has ended the Queue, if any.
func (q *Queue) Go(r Request) error {
	q.requests = append(q.requests, r)
	q.start()
	return q.err
}

// start returns when all requests are in the window, or the Queue has ended.
func (q *Queue) start() {
	q.forgetCommitted()
	for q.err == nil && q.started < len(q.requests) {
		if q.window.Go(q.job(q.requests[q.started])) == nil {
			q.started++
		} else {
			q.drain()
		}
	}
}

// drain waits for the window, and reports whether it has succeeded. If not, it opens the next one or sets err.
func (q *Queue) drain() bool {
	if q.err = q.window.Wait(); q.err == nil {
		return true
	}
	if failed, ok := errors.AsType[fetchError](q.err); ok {
		if q.err = q.pause(q.ctx, failed.error); q.err == nil {
			q.forgetCommitted()
			q.window, q.started = New(q.ctx, q.window.budget, q.window.depth), 0
		}
	}
	return false
}

func (q *Queue) forgetCommitted() {
	n := int(q.committed.Swap(0))
	clear(q.requests[:n])
	q.requests, q.started = q.requests[n:], q.started-n
}

func (q *Queue) job(r Request) Job {
	var answer []byte
	j := Job{Bytes: r.Bytes, Commit: func() error {
		defer q.committed.Add(1)
		return r.Commit(answer)
	}}
	if r.Fetch != nil {
		j.Run = func(ctx context.Context) (err error) {
			if answer, err = r.Fetch(ctx); err != nil {
				return fetchError{err}
			}
			return nil
		}
	}
	return j
}
