package diskless

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"mars/cluster/daemon/forward"
	"mars/cluster/daemon/replica"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

const (
	pollInterval = 5 * time.Millisecond
	minRate      = 256 << 10 // bytes/s that a writer keeps during a handover
)

// handover brings the next primary to the end of the log. It changes no link, so it can be cancelled at any time.
type handover struct {
	plan.HandoverGoal
	r          *replica.Replica
	writerLock *forward.WriterLock
	engine     *device.Engine
	began      symlinktree.Stamp
	since      time.Time // the same point in time
	ctx        context.Context
	cancel     context.CancelFunc
	started    bool
	resume     func()     // ends the pause after a result of nil
	result     chan error // nil: both disks have the whole log, and the writes pause until ctx ends

	// The result, after the worker has received it.
	caughtUp bool
	err      error
}

// facts describes the handover for the planner.
func (h *handover) facts() *plan.RunningHandover {
	select {
	case h.err = <-h.result:
		h.caughtUp = h.err == nil
	default:
	}
	return &plan.RunningHandover{
		Goal:          h.HandoverGoal,
		Began:         h.began,
		ProbesOverdue: time.Since(h.since) > probeTimeout,
		Expired:       h.ctx.Err() != nil,
		Started:       h.started,
		CaughtUp:      h.caughtUp,
		Err:           h.err,
	}
}

// run lets the disks catch up in rounds. After a slow round it halves the rate of the writer, and after a quick one it
// tries a round with the writes paused. That round gets half of MaxPause; the rest is for moving the primary role.
func (h *handover) run() {
	defer h.r.Wake()
	defer h.writerLock.Throttle(0)
	for h.ctx.Err() == nil {
		began, before := time.Now(), h.engine.Counters().LogBytes
		if h.catchUp(h.ctx) != nil {
			break
		}
		took, written := time.Since(began), h.engine.Counters().LogBytes-before
		if (took <= h.MaxPause/3 || written == 0) && h.pause() {
			h.result <- nil
			return
		}
		h.writerLock.Throttle(max(minRate, float64(written)/max(took, pollInterval).Seconds()/2))
		_ = wait.Sleep(h.ctx, pollInterval)
	}
	h.result <- h.tooSlow()
}

func (h *handover) tooSlow() error {
	return fmt.Errorf("%s has not come close enough to the end of the log for a pause of %v", h.To, h.MaxPause)
}

// pause reports whether the disks have reached the end of the log in time. Otherwise the writes continue.
func (h *handover) pause() bool {
	ctx, cancel := context.WithTimeout(h.ctx, h.MaxPause/2)
	defer cancel()
	resume, err := h.writerLock.Pause(ctx)
	if err != nil || h.catchUp(ctx) != nil {
		resume()
		return false
	}
	h.resume = sync.OnceFunc(resume)
	context.AfterFunc(h.ctx, h.resume)
	return true
}

// catchUp waits until the disks of both nodes have the present log. It does not wait for a failed disk of this node.
func (h *handover) catchUp(ctx context.Context) error {
	end := h.engine.LogEnd()
	err := h.engine.WriteBack(ctx)
	if errors.Is(err, device.ErrDiskFailed) {
		err = h.syncLog(ctx)
	}
	for ; err == nil; err = wait.Sleep(ctx, pollInterval) {
		if at := schema.Replay.Of(h.r.Res, h.To).Get(h.r.Tree).Start(); at.Log.Host == h.r.Node && at.Reached(end) {
			return nil
		}
	}
	return err
}

// syncLog makes the log durable in place of the writeback, because peers get only durable bytes.
func (h *handover) syncLog(ctx context.Context) error {
	synced := make(chan error, 1)
	h.engine.Flush(func(err error) { synced <- err })
	select {
	case err := <-synced:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
