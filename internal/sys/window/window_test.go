package window

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/sys/wait"
)

// line answers requests of 1 MiB one after the other, in fake time.
type line struct {
	rate      int64 // bytes per second
	roundTrip time.Duration

	mu         sync.Mutex
	busyUntil  time.Time
	open, peak int
}

func (l *line) job() Job {
	return Job{Bytes: 1 << 20, Run: func(ctx context.Context) error {
		l.mu.Lock()
		queued := max(time.Until(l.busyUntil), 0) + time.Second<<20/time.Duration(l.rate)
		l.busyUntil, l.open, l.peak = time.Now().Add(queued), l.open+1, max(l.peak, l.open+1)
		l.mu.Unlock()
		return wait.Sleep(ctx, queued+l.roundTrip)
	}, Commit: func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.open--
		return nil
	}}
}

func (l *line) transfer(t *testing.T, b *Budget, jobs int) {
	w := New(t.Context(), b, MaxJobs)
	for range jobs {
		_ = w.Go(l.job()) // Wait returns the error
	}
	if err := w.Wait(); err != nil {
		t.Error(err)
	}
}

// A window fills each line, and gives a thin one few requests at a time.
func TestFillsLine(t *testing.T) {
	for _, c := range []struct {
		rate      int64
		roundTrip time.Duration
		peak      int
	}{
		{125e6, 150 * time.Millisecond, MaxJobs}, {12.5e6, 150 * time.Millisecond, MaxJobs}, {1.25e6, 150 * time.Millisecond, 10},
		{125e3, 150 * time.Millisecond, 10}, {12.5e6, 1200 * time.Millisecond, MaxJobs},
	} {
		synctest.Test(t, func(t *testing.T) {
			const jobs = 2000
			l, begin := &line{rate: c.rate, roundTrip: c.roundTrip}, time.Now()
			l.transfer(t, nil, jobs)
			if share := jobs << 20 / time.Since(begin).Seconds() / float64(c.rate); share < 0.95 || l.peak > c.peak {
				t.Errorf("%+v: %.2f of the line with up to %d requests", c, share, l.peak)
			}
		})
	}
}

func TestBudgetBoundsAllWindows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, b := &line{rate: 1e9, roundTrip: 150 * time.Millisecond}, NewBudget(8<<20)
		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() { l.transfer(t, b, 100) })
		}
		wg.Wait()
		if l.peak != 8+3 || b.free != 8<<20 {
			t.Errorf("up to %d jobs, want 11; %d bytes are free afterwards", l.peak, b.free)
		}
	})
}

func TestHangingTransferStopsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(1 << 20)
		ctx, cancel := context.WithCancel(t.Context())
		hanging := New(ctx, b, MaxJobs)
		for range 2 {
			_ = hanging.Go(Job{Run: func(ctx context.Context) error { <-ctx.Done(); return nil }})
		}
		(&line{rate: 1e9}).transfer(t, b, 10)
		cancel()
		if err := hanging.Wait(); !errors.Is(err, context.Canceled) {
			t.Errorf("the cancelled transfer ends with %v", err)
		}
	})
}

func TestCommitsInOrderUpToError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, broken := New(t.Context(), nil, MaxJobs), errors.New("broken")
		var committed []int
		for i, took := range []time.Duration{3, 2, 1, 9, 1} {
			_ = w.Go(Job{Run: func(ctx context.Context) error {
				if err := wait.Sleep(ctx, took); i != 3 {
					return err
				}
				return broken
			}, Commit: func() error { committed = append(committed, i); return nil }})
		}
		if err := w.Wait(); err != broken || w.Go(Job{}) != broken || !slices.Equal(committed, []int{0, 1, 2}) {
			t.Errorf("committed %v, then %v", committed, err)
		}
	})
}
