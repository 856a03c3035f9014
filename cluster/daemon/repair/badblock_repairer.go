package repair

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/member"
	"mars/cluster/model/message"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// This file publishes the bad blocks of a disk, which no member could supply, and keeps trying to repair them. It runs
// in the worker of a resource. Package plan decides, and internal/storage/badblocks has the design.

// longestPause is the longest pause between two attempts while nothing changes. Each read of a bad sector stalls a disk
// for seconds.
const longestPause = time.Hour

// Repairer runs the repair attempts of one resource in the background, one at a time. It implements replica.Part.
type Repairer struct {
	replica.NopPart
	r     *replica.Replica
	ctx   context.Context
	retry wait.Backoff // before any attempt

	attempts sync.WaitGroup
	last     *attempt      // nil: there was none since the last range was lost
	logged   extent.Ranges // the bad blocks as the log of marsd has them

	inherited atomic.Value // see plan.BadBlockFacts
}

// attempt is one execution of an action of package plan, and the pause after it.
type attempt struct {
	suppliers []string     // of a Repair
	order     string       // the token of an Inherit
	pause     wait.Backoff // its Last follows this attempt
	cancel    context.CancelFunc
	ended     atomic.Bool
	paused    atomic.Bool // the pause has ended, too
}

// NewRepairer returns the Repairer of a resource. Its pauses begin with firstPause, and double.
func NewRepairer(ctx context.Context, r *replica.Replica, firstPause time.Duration) *Repairer {
	return &Repairer{r: r, ctx: ctx, retry: wait.Backoff{Min: firstPause, Max: longestPause}}
}

// Collect adds the facts for package plan while the open disk has bad blocks, or is going to inherit some.
func (h *Repairer) Collect(s *symlinktree.Snapshot, f *plan.Facts) {
	eng := h.r.Engine()
	if eng == nil {
		return
	}
	order, inherits := member.InheritedBadBlocks(s, h.r.Res)
	if !inherits && len(eng.BadBlocks()) == 0 {
		return
	}
	facts := &plan.BadBlockFacts{}
	if h.last != nil {
		isNewOrder := inherits && order.Token != h.last.order
		facts.Repairing = !h.last.ended.Load()
		facts.Pausing = !h.last.paused.Load() && !isNewOrder
		facts.Asked = h.last.suppliers
	}
	facts.Inherited = h.inheritedToken()
	f.BadBlocks = facts
}

func (h *Repairer) inheritedToken() string {
	token, _ := h.inherited.Load().(string)
	return token
}

// Execute begins an attempt.
func (h *Repairer) Execute(_ *symlinktree.Snapshot, a plan.Action) (background replica.Transition, handled bool) {
	switch a := a.(type) {
	case plan.RepairBadBlocks:
		next := &attempt{suppliers: a.Suppliers, pause: h.retry}
		if h.last != nil && !a.Changed {
			next.pause = h.last.pause
		}
		h.begin(next, func(ctx context.Context, eng *device.Engine) error { return eng.RepairBadBlocks(ctx) })
	case plan.InheritBadBlocks:
		h.begin(&attempt{order: a.Order.Token, pause: h.retry}, func(ctx context.Context, eng *device.Engine) error {
			err := eng.InheritBadBlocks(ctx, a.Order.Ranges)
			if err == nil {
				h.inherited.Store(a.Order.Token)
			}
			return err
		})
	default:
		return nil, false
	}
	return nil, true
}

// begin starts an attempt, unless the disk is closed.
func (h *Repairer) begin(next *attempt, work func(context.Context, *device.Engine) error) {
	eng := h.r.Engine()
	if eng == nil {
		return
	}
	ctx, cancel := context.WithCancel(h.ctx)
	next.cancel = cancel
	next.pause.Next()
	h.forgetAttempt()
	h.last = next
	h.attempts.Go(func() {
		if err := work(ctx, eng); err != nil && ctx.Err() == nil {
			h.r.Log.Warn("cannot read or record the lost ranges; marsd repeats that later", logkey.Err, err)
		}
		h.pauseAfter(ctx, next)
	})
}

func (h *Repairer) pauseAfter(ctx context.Context, a *attempt) {
	a.ended.Store(true)
	h.r.Wake()
	if wait.Sleep(ctx, a.pause.Last) == nil {
		a.paused.Store(true)
		h.r.Wake()
	}
}

func (h *Repairer) forgetAttempt() {
	if h.last != nil {
		h.last.cancel()
		h.last = nil
	}
}

// Finish publishes the bad blocks. The link of a closed disk stays as it is.
func (h *Repairer) Finish(s *symlinktree.Snapshot, _ *plan.Facts, _ message.Set) {
	eng := h.r.Engine()
	if eng == nil || !h.r.Member() {
		h.forgetAttempt()
		return
	}
	lost := eng.BadBlocks()
	h.logChanges(lost)
	link := schema.Lost.Of(h.r.Res, h.r.Node)
	if len(lost) > 0 {
		published := schema.LostRangesOf(lost)
		published.Inherited = h.inheritedToken()
		h.r.Put(link.To(published))
		return
	}
	if _, inherits := member.InheritedBadBlocks(s, h.r.Res); !inherits {
		h.forgetAttempt()
	}
	if link.Exists(s) {
		h.r.Delete(link.Path)
	}
}

// logChanges names each range, because the link has only the first ones.
func (h *Repairer) logChanges(lost extent.Ranges) {
	for _, r := range lost.Subtract(h.logged) {
		h.r.Log.Error("a range is lost, because no reachable member can read it; see marsadm why", "offset", r.Off, "bytes", r.Len)
	}
	for _, r := range h.logged.Subtract(lost) {
		h.r.Log.Info("a lost range was repaired or overwritten", "offset", r.Off, "bytes", r.Len)
	}
	h.logged = lost
}

// Close ends the running attempt.
func (h *Repairer) Close() {
	h.forgetAttempt()
	h.attempts.Wait()
}
