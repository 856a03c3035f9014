// Package healer is the part of a worker that publishes the lost ranges of its disk, and tries to heal them. Package
// lostplan decides, and internal/format/lost has the design.
package healer

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/internal/daemon/replica"
	"mars/cluster/internal/model/message"
	"mars/cluster/internal/planning"
	"mars/cluster/internal/planning/lostplan"
	"mars/internal/format/extent"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// longestPause lies between two attempts while nothing changes. Each read of a bad sector holds up a disk for seconds.
const longestPause = time.Hour

// Healer is a replica.Part.
type Healer struct {
	replica.NopPart
	r          *replica.Local
	ctx        context.Context
	firstPause time.Duration

	attempts sync.WaitGroup
	last     *attempt      // nil: there was none since the last range was lost
	logged   extent.Ranges // the lost ranges as the log of marsd has them
}

// attempt is one execution of lostplan.Heal, and the pause after it.
type attempt struct {
	suppliers []string
	pause     time.Duration
	cancel    context.CancelFunc
	ended     atomic.Bool
	paused    atomic.Bool // the pause has ended, too
}

// New returns the Healer of a resource. Its pauses begin with firstPause, and double.
func New(ctx context.Context, r *replica.Local, firstPause time.Duration) *Healer {
	return &Healer{r: r, ctx: ctx, firstPause: firstPause}
}

// Collect adds the facts for package lostplan while the open disk has lost ranges.
func (h *Healer) Collect(_ *symlinktree.Snapshot, f *planning.Facts) {
	eng := h.r.Engine()
	if eng == nil || len(replica.ControlsOf(eng).Lost()) == 0 {
		return
	}
	facts := &planning.LostFacts{}
	if h.last != nil {
		facts.Healing = !h.last.ended.Load()
		facts.Pausing = !h.last.paused.Load()
		facts.Asked = h.last.suppliers
	}
	planning.PartsOf(f).Lost = facts
}

// Execute begins an attempt.
func (h *Healer) Execute(_ *symlinktree.Snapshot, a planning.Action) (background replica.Transition, handled bool) {
	heal, handled := a.(lostplan.Heal)
	eng := h.r.Engine()
	if !handled || eng == nil {
		return nil, handled
	}
	ctx, cancel := context.WithCancel(h.ctx)
	next := &attempt{suppliers: heal.Suppliers, pause: h.firstPause, cancel: cancel}
	if h.last != nil && !heal.Changed {
		next.pause = min(2*h.last.pause, longestPause)
	}
	h.forgetAttempt()
	h.last = next
	h.attempts.Go(func() { h.run(ctx, next, replica.ControlsOf(eng)) })
	return nil, true
}

func (h *Healer) run(ctx context.Context, a *attempt, eng replica.Controls) {
	if err := eng.HealLost(ctx); err != nil && ctx.Err() == nil {
		h.r.Log.Warn("cannot read the lost ranges again; marsd repeats that later", logkey.Err, err)
	}
	a.ended.Store(true)
	h.r.Wake()
	if wait.Sleep(ctx, a.pause) == nil {
		a.paused.Store(true)
		h.r.Wake()
	}
}

func (h *Healer) forgetAttempt() {
	if h.last != nil {
		h.last.cancel()
		h.last = nil
	}
}

// Finish publishes the lost ranges. The link of a closed disk stays as it is.
func (h *Healer) Finish(s *symlinktree.Snapshot, _ *planning.Facts, _ message.Set) {
	eng := h.r.Engine()
	if eng == nil || !h.r.Member() {
		h.forgetAttempt()
		return
	}
	lost := replica.ControlsOf(eng).Lost()
	h.logChanges(lost)
	link := schema.Lost.Of(h.r.Res, h.r.Node)
	if len(lost) > 0 {
		h.r.Put(link.To(schema.LostRangesOf(lost)))
		return
	}
	h.forgetAttempt()
	if link.Exists(s) {
		h.r.Delete(link.Path)
	}
}

// logChanges names each range, because the link has only the first ones.
func (h *Healer) logChanges(lost extent.Ranges) {
	for _, r := range lost.Subtract(h.logged) {
		h.r.Log.Error("a range is lost, because no reachable member can read it; see marsadm why", "offset", r.Off, "bytes", r.Len)
	}
	for _, r := range h.logged.Subtract(lost) {
		h.r.Log.Info("a lost range was healed or overwritten", "offset", r.Off, "bytes", r.Len)
	}
	h.logged = lost
}

// Close ends the running attempt.
func (h *Healer) Close() {
	h.forgetAttempt()
	h.attempts.Wait()
}
