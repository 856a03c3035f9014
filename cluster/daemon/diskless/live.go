package diskless

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/rules"
	"mars/cluster/daemon/replica"
	"mars/cluster/model/remote"
	"mars/cluster/plan"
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
	retry     replica.Backoff     // of the handovers without a request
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

// failHandover cancels a handover if it runs, and publishes why it has failed.
func (p *Part) failHandover(goal plan.HandoverGoal, err error) {
	attempted := p.live.running != nil
	if attempted && goal.Repeats() {
		p.live.retry.Fail(err.Error(), p.Wake) // each attempt slows the writer down
	} else if goal.Cause == plan.PrimaryStops {
		p.stop.failed = append(p.stop.failed, goal.To)
		p.Wake()
	}
	p.live.stop()
	p.live.published.Failed = max(p.live.published.Failed, goal.Order)
	p.live.published.Problem = brief(err)
}

// startHandover moves the clients of this node to a remote attachment, so that they stay connected.
func (p *Part) startHandover(goal plan.HandoverGoal, list []remote.Attachment) error {
	now := p.Tree.Clock().Now()
	timeout := goal.Patience
	if goal.Order != 0 {
		timeout -= time.Duration(now - goal.Order)
	}
	if timeout <= 0 {
		return errors.New("the request has expired")
	}
	if order := schema.OpenOrder.Of(p.Res, p.Node); !order.Exists(p.Tree) {
		id := uint64(now)
		if len(list) > 0 {
			id = list[0].ID - 1 - rand.Uint64N(1<<20) // a waiting successor stays a successor
		}
		if err := p.Tree.Set(order.To(schema.Attachment{ID: id, Auto: true})); err != nil {
			return err
		}
	}
	h := &handover{HandoverGoal: goal, r: p.Replica, writerLock: p.WriterLock, engine: p.Engine(), began: now, since: time.Now(), result: make(chan error, 1)}
	h.ctx, h.cancel = context.WithTimeout(context.Background(), timeout)
	p.live.running = h
	p.live.published.To = goal.To
	p.live.published.Began = now
	p.live.published.Problem = ""
	p.Wake()
	return nil
}

// handOver designates the next primary, which has the whole log.
func (p *Part) handOver(h *handover) error {
	p.WriterLock.Close()
	if h.ctx.Err() != nil { // the writes have resumed
		return h.tooSlow()
	}
	p.live.published.Handed = h.began
	if h.Cause == plan.WriterMoved {
		p.live.followed = p.WriterLock.Writer()
	}
	if h.NotesHome {
		for _, link := range rules.PlanHome(p.Tree.Snapshot(), p.Res, h.To) {
			p.Put(link.Path, link.Value)
		}
	}
	p.publishServing() // first: this node can be cut off right after the designation
	// The link gets the stamp of the start of the handover, so a later designation by marsadm overrides it.
	if err := p.designate(h.To, h.began); err != nil {
		return err
	}
	p.Log.Info("live handover: the next primary has the whole log", logkey.Peer, h.To)
	if cause := handoverCauses[h.Cause]; cause != "" {
		p.Log.Info("handing the primary role over to "+h.To, logkey.Because, cause)
	}
	return p.Sync()
}

// handoverCauses words the handovers that marsd begins by itself.
var handoverCauses = map[plan.HandoverCause]string{
	plan.WriterMoved:            "the client that writes has moved there",
	plan.PrimaryStops:           "marsd stops",
	plan.DisklessClientStranded: "a diskless client has not followed the last handover",
}

// returnRole designates the old primary again.
func (p *Part) returnRole(old string) {
	// With this stamp, a failover of which this node does not know yet wins.
	if err := p.designate(old, change.JustAfter(p.live.designation)); err != nil {
		p.Log.Error("cannot return the primary role", logkey.Err, err)
		return
	}
	p.Log.Warn("returning the primary role to "+old, logkey.Because, "the live handover has not promoted this node")
	p.Wake()
}

// hurry keeps the disk of the next primary close to its log, or stops doing so.
func (p *Part) hurry(on bool) {
	p.live.stop()
	if !on {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	p.live.hurry = cancel
	go func(eng *device.Engine) {
		for eng.WriteBack(ctx) == nil && wait.Sleep(ctx, pollInterval) == nil {
		}
	}(p.Engine())
}

// designate passes the designation of this node on. Once the link primary is written, the primary role moves. So a
// failure of the other links is only logged.
func (p *Part) designate(host string, stamp symlinktree.Stamp) error {
	designation := rules.Designation{Host: host, Stamp: stamp, Previous: p.Node}
	for _, link := range designation.Links(p.Res) {
		if link.Kind == change.KindSet {
			p.Put(link.Path, link.Value)
		} else if err := p.Tree.SetAt(link.Path, link.Value, link.Stamp); err != nil {
			return err
		}
	}
	return nil
}
