package window

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/sys/wait"
)

var errOutage = errors.New("outage")

// A Queue commits each answer once and in order, wherever the outages are, and holds no budget during them.
func TestQueueContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count, depth = 200, 8
		budget, pauses, next := NewBudget(NodeBytes), 0, 0
		var fetches atomic.Int64
		pause := func(_ context.Context, err error) error {
			pauses++
			if err != errOutage || budget.free != NodeBytes {
				t.Errorf("the pause gets %v, with %d free bytes", err, budget.free)
			}
			return nil
		}
		err := Run(t.Context(), budget, depth, pause, func(q *Queue) (err error) {
			for i := 0; i < count && err == nil; i++ {
				fails := i == 0 || i == count/2 || i == count-1
				err = q.Go(Request{Bytes: 1 << 20, Fetch: func(ctx context.Context) ([]byte, error) {
					fetches.Add(1)
					if fails {
						fails = false
						return nil, errOutage
					}
					return []byte{byte(i)}, wait.Sleep(ctx, time.Duration(1+i%3)*time.Millisecond)
				}, Commit: func(answer []byte) error {
					next++
					if int(answer[0]) != next-1 {
						t.Errorf("commit %d has the answer %d", next-1, answer[0])
					}
					return nil
				}})
			}
			return err
		})
		if err != nil || next != count || pauses != 3 || fetches.Load() > count+3*depth {
			t.Errorf("%d commits after %d fetches and %d pauses: %v", next, fetches.Load(), pauses, err)
		}
	})
}

// A failed commit is not repeated, and the context ends an outage.
func TestQueueEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errDisk := errors.New("disk")
		for want, r := range map[error]Request{
			errDisk:                  {Commit: func([]byte) error { return errDisk }},
			context.DeadlineExceeded: {Fetch: func(context.Context) ([]byte, error) { return nil, errOutage }},
		} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			pause := func(ctx context.Context, _ error) error { return wait.Sleep(ctx, time.Second) }
			if err := Run(ctx, nil, MaxJobs, pause, func(q *Queue) error { return q.Go(r) }); err != want {
				t.Errorf("error %v, want %v", err, want)
			}
			cancel()
		}
	})
}
