package opener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/remote"
	"mars/cluster/internal/role/rolerules"
	"mars/cluster/internal/state/planning"
	"mars/cluster/local"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// liveState is the state of live handovers on this node.
type liveState struct {
	running   *handover           // on the old primary
	hurry     context.CancelFunc  // on the next one
	retry     local.Backoff       // of the handovers without an order
	published schema.ServingState // without the writer

	designation symlinktree.Stamp // of this node ...
	since       time.Time         // ... which has known it since then
	polls       bool              // a decision depends on the time
	followed    uint64            // the writer that the last handover has followed
}

func (l *liveState) stop() {
	if l.running != nil {
		l.running.cancel()
	}
	if l.hurry != nil {
		l.hurry()
	}
	l.running = nil
	l.hurry = nil
	l.published.To = ""
	l.published.Began = 0
}

// steerLive starts, cancels and completes the handover of a primary.
func (p *Part) steerLive(s *symlinktree.Snapshot, f *planning.Facts, list []remote.Opening) {
	l := &p.live
	if stamp := schema.Primary.Of(p.Res).Read(s).Stamp; stamp != l.designation {
		l.designation, l.since = stamp, time.Now()
	}
	l.polls = p.handedBy(s) != "" && (!p.logging || len(list) > 0) && time.Since(l.since) < returnWindow
	if !p.logging || !p.designated(s) || f.Closing {
		p.returnRole(s, f)
		p.steerNext(s, f)
		return
	}
	w := p.wish(s, f, list)
	if l.running == nil || l.running.wish != w || !schema.OpenOrder.Of(p.Res, p.Node).Exists(s) { // close-device can end that opening
		l.stop()
	}
	if w.To == "" {
		l.retry.OK()
		if !schema.LiveOrder.Of(p.Res).Exists(s) {
			l.published = schema.ServingState{}
		}
		return
	}
	if w.cause == writerMoved && l.followed == p.Gate.Writer() {
		l.followed, l.published.Problem = 0, w.To+" has returned the role"
		l.retry.Fail(l.published.Problem, p.Wake)
	}
	if w.repeats() && l.retry.Reason() != "" {
		return
	}
	attempted, err := l.running != nil, p.check(s, f, w.LiveHandover)
	switch {
	case err != nil:
	case l.running == nil:
		err = p.startHandover(w, list)
	default:
		err = p.advanceHandover(f, p.awaitsProbes(s, f, list))
	}
	if err != nil {
		if attempted && w.repeats() {
			l.retry.Fail(err.Error(), p.Wake) // each attempt slows the writer down
		} else if w.cause == primaryStops {
			p.stop.failed = append(p.stop.failed, w.To)
			p.Wake()
		}
		l.stop()
		l.published.Failed, l.published.Problem = max(l.published.Failed, w.order), brief(err)
	}
}

// check refuses a handover by the rules that marsadm asks, too.
func (p *Part) check(s *symlinktree.Snapshot, f *planning.Facts, h schema.LiveHandover) error {
	err := rolerules.CheckPrimary(s, rolerules.PrimaryInput{Res: p.Res, Host: h.To, IgnoreSync: h.IgnoreSync, Live: true})
	if err == nil && !p.runs(s, f, h.To) {
		return fmt.Errorf("%s is silent", h.To)
	}
	return err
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
	h := &handover{wish: w, r: p.Local, gate: p.Gate, engine: p.Engine(), began: now, since: time.Now(), result: make(chan error, 1)}
	h.ctx, h.cancel = context.WithTimeout(context.Background(), patience)
	p.live.running = h
	p.live.published.To = w.To
	p.live.published.Began = now
	p.live.published.Problem = ""
	p.Wake()
	return nil
}

// advanceHandover designates the next primary as soon as that has the whole log. The planner does the rest.
func (p *Part) advanceHandover(f *planning.Facts, awaitsProbes bool) error {
	h := p.live.running
	if !h.started {
		_, due := p.Gate.NextWriter()
		if !due && !awaitsProbes && f.Busy == "" && f.Holdoff == "" && p.own != nil && p.own.State().Primary == p.Node {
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
	f.Busy = "hand over"
	if h.ctx.Err() != nil { // the writes have resumed
		return h.tooSlow()
	}
	p.live.published.Handed = h.began
	if h.cause == writerMoved {
		p.live.followed = p.Gate.Writer()
	}
	p.publishServing() // first: this node can be cut off right after the designation
	// The link gets the stamp of the start of the handover, so a later designation by marsadm overrides it.
	if err := p.designate(h.To, h.began); err != nil {
		return err
	}
	p.Log.Info("live handover: the next primary has the whole log", logkey.Peer, h.To)
	return p.Sync()
}

// steerNext keeps the disk of the next primary close to its log, so that the pause is short.
func (p *Part) steerNext(s *symlinktree.Snapshot, f *planning.Facts) {
	next := f.Mode == planning.ModeReplaying && !f.Closing && remote.Serving(s, p.Res).To == p.Node && f.Alive[schema.Primary.Of(p.Res).Get(s)]
	if next && p.live.hurry != nil {
		return
	}
	p.live.stop()
	if !next {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	p.live.hurry = cancel
	go func(eng *device.Engine) {
		for eng.WriteBack(ctx) == nil && wait.Sleep(ctx, pollInterval) == nil {
		}
	}(p.Engine())
}

// designate passes the designation of this node on. Once the link primary is written, the role moves. So a failure of
// the other links is only logged.
func (p *Part) designate(host string, stamp symlinktree.Stamp) error {
	designation := rolerules.Designation{Host: host, Stamp: stamp, Previous: p.Node}
	for _, link := range designation.Links(p.Res) {
		if link.Kind == change.KindSet {
			p.Put(link.Path, link.Value)
		} else if err := p.Tree.SetAt(link.Path, link.Value, link.Stamp); err != nil {
			return err
		}
	}
	return nil
}
