package opener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"mars/cluster/internal/remote"
	"mars/cluster/internal/remote/remoterules"
	"mars/cluster/internal/state/planning"
	"mars/cluster/local"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// followPatience is how long the primary tries to hand its role to the writer.
const followPatience = 30 * time.Second

// liveState is the state of live handovers on this node.
type liveState struct {
	running   *handover           // on the old primary
	hurry     context.CancelFunc  // on the next one
	retry     local.Backoff       // of set-follow
	published schema.ServingState // without the writer
}

func (l *liveState) stop() {
	if l.running != nil {
		l.running.cancel()
	}
	if l.hurry != nil {
		l.hurry()
	}
	l.running, l.hurry, l.published.To = nil, nil, ""
}

// wish is a live handover that should run.
type wish struct {
	schema.LiveHandover
	order       symlinktree.Stamp // 0: the role follows the writer
	designation symlinktree.Stamp // of this node
}

// wish returns the handover that a designated primary should make; zero if there is none.
func (p *Part) wish(s *symlinktree.Snapshot, list []remote.Opening) wish {
	designation, order := schema.Primary.Of(p.Res).Read(s).Stamp, schema.LiveOrder.Of(p.Res).Read(s)
	if order.State == schema.Present && order.Stamp > max(designation, p.live.published.Failed) && order.V.To != p.Node {
		return wish{order.V, order.Stamp, designation}
	}
	for _, o := range list {
		if o.ID == p.Gate.Writer() && o.Host != p.Node && remoterules.IsFollowed(s, p.Res, o) {
			return wish{schema.LiveHandover{To: o.Host, MaxPause: remoterules.DefaultMaxPause, Patience: followPatience}, 0, designation}
		}
	}
	return wish{}
}

// steerLive starts, cancels and completes the handover of a primary.
func (p *Part) steerLive(s *symlinktree.Snapshot, f *planning.Facts, list []remote.Opening) {
	l := &p.live
	if !p.logging || !p.designated(s) || f.Closing {
		p.steerNext(s, f)
		return
	}
	w := p.wish(s, list)
	if l.running == nil || l.running.wish != w || !schema.OpenOrder.Of(p.Res, p.Node).Exists(s) { // close-device can end that opening
		l.stop()
	}
	if w.To == "" {
		if l.retry.OK(); !schema.LiveOrder.Of(p.Res).Exists(s) {
			l.published = schema.ServingState{}
		}
		return
	}
	if w.order == 0 && l.retry.Reason() != "" {
		return
	}
	err := remoterules.CheckLive(s, p.Res, w.To, w.IgnoreSync)
	switch {
	case err != nil:
	case !f.Alive[w.To]:
		err = fmt.Errorf("%s is silent", w.To)
	case l.running == nil:
		err = p.startHandover(w, list)
	default:
		if err = p.advanceHandover(f); err != nil && w.order == 0 {
			l.retry.Fail(err.Error(), p.Wake) // each attempt slows the writer down
		}
	}
	if err != nil {
		l.stop()
		l.published.Failed, l.published.Problem = max(l.published.Failed, w.order), brief(err)
	}
}

// startHandover gives the clients of this node an opening, so that they can stay.
func (p *Part) startHandover(w wish, list []remote.Opening) error {
	now := p.Tree.Clock().Now()
	patience := w.Patience - time.Duration(now-cmp.Or(w.order, now))
	if patience <= 0 {
		return errors.New("the order has expired")
	}
	if order := schema.OpenOrder.Of(p.Res, p.Node); !order.Exists(p.Tree) {
		id := uint64(now)
		if len(list) > 0 {
			id = list[0].ID - 1 - rand.Uint64N(1<<20) // a waiting successor stays a successor
		}
		if err := p.Tree.Set(order.To(schema.Opening{ID: id, Auto: true})); err != nil {
			return err
		}
	}
	h := &handover{wish: w, r: p.Local, gate: p.Gate, engine: p.Engine(), began: now, result: make(chan error, 1)}
	h.ctx, h.cancel = context.WithTimeout(context.Background(), patience)
	p.live.running, p.live.published.To, p.live.published.Problem = h, w.To, ""
	p.Wake()
	return nil
}

// advanceHandover designates the next primary as soon as that has the whole log. The planner does the rest.
func (p *Part) advanceHandover(f *planning.Facts) error {
	h := p.live.running
	if !h.started {
		if _, due := p.Gate.NextWriter(); !due && f.Busy == "" && f.Holdoff == "" && p.own != nil && p.own.State().Primary == p.Node {
			h.started = true
			go h.run()
		} else if h.ctx.Err() != nil {
			return fmt.Errorf("the device on %s is not ready to forward its requests", p.Node)
		}
		return nil
	}
	if len(h.result) == 0 {
		return nil
	}
	if err := <-h.result; err != nil {
		return err
	}
	if f.Busy != "" || f.Holdoff != "" { // the planner could not demote at once
		h.resume()
		h.started = false
		return nil
	}
	p.Gate.Close()
	defer p.Wake() // after an error the next round opens the gate again
	defer p.live.stop()
	if f.Busy = "hand over"; h.ctx.Err() != nil { // the writes have resumed
		return h.tooSlow()
	}
	p.live.published.Handed = h.began
	p.publishServing() // first: this node can be cut off right after the designation
	// The link gets the stamp of the start of the handover, so a later designation by marsadm overrides it.
	if err := p.Tree.SetAt(schema.Primary.Of(p.Res).Path, h.To, h.began); err != nil {
		return err
	}
	p.Log.Info("live handover: the next primary has the whole log", logkey.Peer, h.To)
	p.Put(schema.PrevPrimary.Of(p.Res).To(p.Node))
	p.Put(schema.LastPrimary.Of(p.Res).To(h.To))
	return p.Sync()
}

// steerNext keeps the disk of the next primary close to its log, so that the pause is short.
func (p *Part) steerNext(s *symlinktree.Snapshot, f *planning.Facts) {
	next := f.Mode == planning.ModeReplaying && !f.Closing && remote.Serving(s, p.Res).To == p.Node && f.Alive[schema.Primary.Of(p.Res).Get(s)]
	if next && p.live.hurry != nil {
		return
	}
	if p.live.stop(); !next {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	p.live.hurry = cancel
	go func(eng *device.Engine) {
		for eng.WriteBack(ctx) == nil && wait.Sleep(ctx, pollInterval) == nil {
		}
	}(p.Engine())
}
