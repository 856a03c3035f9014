package device

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"mars/internal/sys/wait"
)

// GrowthStatus tells how far an Engine has prepared its disk for a larger device; see Engine.PrepareGrowth.
type GrowthStatus struct {
	Ready       int64     // from the end of the device up to this offset the disk is zero, durably
	Progress    int64     // the offset that zeroing has reached
	Since       time.Time // when zeroing began; zero if it does not run
	Err         error     // why the last attempt has failed
	ReplayWaits bool      // the next record lies after the end of the device
	Record      string    // the layout record before which replay waits; see AnnounceLayout
}

// grower zeroes the disk after the end of the device. Nothing else reads or writes that part.
type grower struct {
	mu     sync.Mutex
	target int64              // of the present run; 0: there is none
	cancel context.CancelFunc // of the present run
	done   chan struct{}      // closed when all runs have returned; nil: there has been none since that was seen
	status GrowthStatus
}

// update changes the status, unless the run with this context was cancelled.
func (g *grower) update(ctx context.Context, change func(*GrowthStatus)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if ctx.Err() == nil {
		change(&g.status)
	}
}

func (g *grower) snapshot() GrowthStatus {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.status
}

// cancelRun requires mu.
func (g *grower) cancelRun() {
	if g.target > 0 {
		g.cancel()
	}
	g.target, g.status = 0, GrowthStatus{} // the administrator may replace the part that was zeroed
}

// stopAnd cancels zeroing, and calls f when nothing writes to the disk any more and no new run can begin. f gets
// GrowthStatus.Ready of the cancelled run.
func (g *grower) stopAnd(f func(ready int64)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	ready := g.status.Ready
	for g.cancelRun(); g.done != nil; g.cancelRun() {
		done := g.done
		g.mu.Unlock()
		<-done
		g.mu.Lock()
		if g.done == done {
			g.done = nil
		} else {
			ready = 0 // another run has begun
		}
	}
	f(ready)
}

// PrepareGrowth announces that the device will grow to size. From now on replay waits before a record of the new part
// until Resize is called, and does not take it for damage. With zero the engine zeroes that part of the disk, in the
// background and again after an error; a call without it stops that. PrepareGrowth does not block.
func (e *Engine) PrepareGrowth(size int64, zero bool) {
	g := &e.grow
	g.mu.Lock()
	defer g.mu.Unlock()
	e.replay.AnnounceGrowth(size)
	if !zero || size <= e.Size() || e.ctx.Err() != nil {
		size = 0
	}
	if size == g.target {
		return
	}
	g.cancelRun()
	if size == 0 {
		return
	}
	ctx, cancel := context.WithCancel(e.ctx)
	previous, done := g.done, make(chan struct{})
	g.target = size
	g.cancel = cancel
	g.done = done
	g.status.Since = time.Now()
	go func() {
		defer close(done)
		if previous != nil {
			<-previous
		}
		e.zeroUntilReady(ctx, size)
	}()
}

// zeroUntilReady calls zeroNewPart until it succeeds or ctx ends.
func (e *Engine) zeroUntilReady(ctx context.Context, size int64) {
	retry := wait.Backoff{Min: e.cfg.RetryMin, Max: e.cfg.RetryMax}
	for ctx.Err() == nil {
		err := e.zeroNewPart(ctx, size)
		e.grow.update(ctx, func(s *GrowthStatus) {
			s.Err = err
			if err == nil {
				s.Ready, s.Since = size, time.Time{}
			}
		})
		e.rep.Notify()
		if err == nil {
			return
		}
		retry.Sleep(ctx)
	}
}

// zeroNewPart is one attempt to zero the disk from the end of the device up to size.
func (e *Engine) zeroNewPart(ctx context.Context, size int64) error {
	if err := e.checkDiskHolds(size); err != nil {
		return err
	}
	e.grow.update(ctx, func(s *GrowthStatus) {
		if errors.Is(s.Err, ErrTooSmall) { // other errors stay until an attempt succeeds
			s.Err = nil
		}
	})
	step := func(at int64) error {
		e.grow.update(ctx, func(s *GrowthStatus) { s.Progress = at })
		e.logging.YieldToClientSync(ctx)
		return nil
	}
	return e.diskWriter.ZeroNewPart(ctx, size, step)
}

// checkDiskHolds reads the size of the disk again, and fails if that is less than size.
func (e *Engine) checkDiskHolds(size int64) error {
	if err := e.disk.CheckHolds(size); err != nil {
		return fmt.Errorf("resize resource %s to %d: %w", e.cfg.Resource, size, err)
	}
	return nil
}

// Resize changes the logical size after the disk has grown. The new part has what the disk has there. Resize refuses a
// smaller size: the log may have data after the new end.
func (e *Engine) Resize(size int64) error {
	e.ctl.Lock()
	defer e.ctl.Unlock()
	if old := e.Size(); size < old {
		return fmt.Errorf("resize resource %s to %d: smaller than now (%d): %w", e.cfg.Resource, size, old, syscall.EINVAL)
	}
	if err := e.checkDiskHolds(size); err != nil {
		return err
	}
	e.grow.stopAnd(func(ready int64) { e.setSize(size, ready) })
	return nil
}

// setSize makes the device use size bytes of the disk. It is zeroed up to ready, and nothing zeroes it meanwhile.
func (e *Engine) setSize(size, ready int64) {
	e.diskWriter.Resize(size, ready, func() { e.storeSize(size) })
	e.replay.Retry() // a record beyond the old end may have stopped it
	e.rep.Notify()
}

// storeSize stores the size before the layout, so that the engine accepts each range of a volume.
func (e *Engine) storeSize(size int64) {
	l := e.disk.Layout(size)
	e.size.Store(size)
	e.layout.Store(&l)
}
