package store

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"mars/internal/format/input"
	"mars/internal/sys/wait"
)

// RetryLimit is how long commands repeat a call.
const RetryLimit = 5 * time.Minute

const (
	firstPause     = 100 * time.Millisecond
	longestPause   = 10 * time.Second
	reportInterval = 30 * time.Second
	// briefRetry is the limit for errors that usually last: EIO, and a target that has never answered, as with a wrong port.
	briefRetry = 3 * time.Second
)

// Retrying returns a Store that repeats each call after temporary errors, up to limit after the first one. It passes a
// message to report at most every 30 seconds, from one goroutine at a time.
func Retrying(s Store, limit time.Duration, report func(text string)) Store {
	return &retrying{Store: s, limit: limit, report: report}
}

type retrying struct {
	Store
	limit    time.Duration
	report   func(string)
	answered atomic.Bool // a call has succeeded

	mu       sync.Mutex
	reported time.Time
}

// limitFor returns how long a call with an error is repeated.
func (r *retrying) limitFor(err error) time.Duration {
	switch {
	case errors.Is(err, errBusy), errors.Is(err, errUnreachable) && r.answered.Load():
		return r.limit
	case isAny(err, errUnreachable, syscall.EIO):
		return min(r.limit, briefRetry)
	}
	return 0
}

func (r *retrying) repeat(ctx context.Context, call func() error) error {
	err := call()
	began := time.Now()
	retry := wait.Backoff{Min: firstPause, Max: longestPause}
	for err != nil {
		limit := r.limitFor(err)
		if limit == 0 || ctx.Err() != nil {
			return err
		} else if time.Since(began) >= limit {
			return fmt.Errorf("%w (tried for %s)", err, input.FormatDuration(limit))
		}
		r.mu.Lock()
		if time.Since(r.reported) >= reportInterval {
			r.reported = time.Now()
			r.report(fmt.Sprintf("%v; trying again for up to %s", err, input.FormatDuration((limit - time.Since(began)).Round(time.Second))))
		}
		r.mu.Unlock()
		if err := retry.Sleep(ctx); err != nil {
			return err
		}
		err = call()
	}
	r.answered.Store(true)
	return nil
}

func (r *retrying) Create(ctx context.Context) error {
	return r.repeat(ctx, func() error { return r.Store.Create(ctx) })
}

func (r *retrying) Check(ctx context.Context) error {
	return r.repeat(ctx, func() error { return r.Store.Check(ctx) })
}

func (r *retrying) Bind(ctx context.Context, known []string) (id string, err error) {
	err = r.repeat(ctx, func() error { id, err = r.Store.Bind(ctx, known); return err })
	return id, err
}

func (r *retrying) Put(ctx context.Context, name string, data []byte, lockedUntil time.Time) error {
	return r.repeat(ctx, func() error { return r.Store.Put(ctx, name, data, lockedUntil) })
}

func (r *retrying) Read(ctx context.Context, o Object, p []byte, off int64) error {
	return r.repeat(ctx, func() error { return r.Store.Read(ctx, o, p, off) })
}

func (r *retrying) Dirs(ctx context.Context) ([]string, error) { return topDirs(ctx, r) }

func (r *retrying) List(ctx context.Context, dir string) ([]Object, time.Time, error) {
	return r.Select(ctx, Query{Prefix: dir + "/"})
}

func (r *retrying) Select(ctx context.Context, q Query) (list []Object, now time.Time, err error) {
	err = r.repeat(ctx, func() error { list, now, err = r.Store.Select(ctx, q); return err })
	return list, now, err
}

func (r *retrying) Delete(ctx context.Context, o Object) error {
	return r.repeat(ctx, func() error { return r.Store.Delete(ctx, o) })
}

func (r *retrying) Lock(ctx context.Context, o Object, until time.Time) error {
	return r.repeat(ctx, func() error { return r.Store.Lock(ctx, o, until) })
}
