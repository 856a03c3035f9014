package pitr

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"sync"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/loss"
	"mars/cluster/model/policy"
	"mars/cluster/model/setting"
	"mars/cluster/model/verifystate"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// transferKey is the parameter with a request of snapshot.Receiver.
const transferKey = "transfer"

// transferAttempts is how often a transfer begins before it counts as failed.
const transferAttempts = 4

// mover takes part in the transfer of a move: the new replica copies the snapshots and the recovery window of the old
// one.
type mover struct {
	*Controller

	mu     sync.Mutex
	token  string             // of the transfer request that the goroutine carries out
	cancel context.CancelFunc // nil: no goroutine runs
	asked  time.Time          // when the receiver has sent its last request
}

func (m *mover) link() *schema.Link[schema.TransferReport] {
	return schema.Transfer.Of(m.r.Res, m.r.Node)
}

// ordered reports whether a transfer to a replica is requested, and has not ended.
func (m *mover) ordered(to schema.PlacedReplica) bool {
	return to.Replaces != "" && to.Transfer != "" && !schema.TransferTo(m.r.Tree, m.r.Res, to).Ended()
}

// round starts a requested transfer, and cancels one that is no longer requested.
func (m *mover) round() {
	m.mu.Lock()
	defer m.mu.Unlock()
	placement := schema.Placed.Of(m.r.Res).Get(m.r.Tree)
	own, _ := placement.On(m.r.Node)
	receiver, _ := placement.Replacing(m.r.Node)
	switch {
	case m.ctx.Err() != nil:
	case m.cancel != nil:
		if m.token != own.Transfer {
			m.cancel()
		}
	case m.ordered(own) && m.r.Member():
		m.start(own.Transfer, func(ctx context.Context) { m.receive(ctx, own) })
	case snapshot.Transfers(m.cfg.Store) && (!m.ordered(receiver) || time.Since(m.asked) > outageTimeout):
		m.start(own.Transfer, func(context.Context) { m.end() })
	case own.Transfer == "":
		Publish(m.r, m.link(), schema.TransferReport{})
	}
}

// start runs work in the goroutine. mu is held.
func (m *mover) start(token string, work func(context.Context)) {
	ctx, cancel := context.WithCancel(m.ctx)
	m.token, m.cancel = token, cancel
	m.wg.Go(func() {
		defer m.r.Wake()
		work(ctx)
		cancel()
		m.mu.Lock()
		defer m.mu.Unlock()
		m.cancel = nil
	})
}

// end lets the recovery window of this node merge and expire again.
func (m *mover) end() {
	if err := snapshot.EndTransfer(m.cfg.Store); err != nil {
		m.r.Log.Error("cannot delete the snapshot of a transfer", logkey.Err, err)
		wait.Sleep(m.ctx, m.cfg.Poll)
	}
}

// serve answers a request of the replica that replaces this one.
func (m *mover) serve(ctx context.Context, peer, request string, w io.Writer) error {
	for end := time.Now().Add(m.timeout()); ; wait.Sleep(ctx, m.cfg.Poll/minPause) { // the receiver can ask before the link that requests the transfer has arrived
		if to, _ := schema.Placed.Of(m.r.Res).Get(m.r.Tree).Replacing(m.r.Node); to.Host == peer && m.ordered(to) {
			break
		} else if time.Now().After(end) || ctx.Err() != nil {
			return fmt.Errorf("no transfer to %s was requested", peer)
		}
	}
	m.mu.Lock()
	m.asked = time.Now()
	m.mu.Unlock()
	answer, err := snapshot.AnswerTransfer(ctx, m.cfg.Store, request)
	if err == nil {
		_, err = w.Write(answer)
	}
	return err
}

// receive carries out a transfer request, and publishes the result.
func (m *mover) receive(ctx context.Context, order schema.PlacedReplica) {
	report := func(phase schema.TransferPhase, text string) {
		Publish(m.r, m.link(), schema.TransferReport{Token: order.Transfer, Phase: phase, Text: fmt.Sprintf("%.500s", text)})
	}
	for attempt := 1; ctx.Err() == nil; attempt++ {
		err := m.attempt(ctx, order, report)
		m.end()
		switch {
		case ctx.Err() != nil:
		case err == nil:
			report(schema.TransferDone, "")
			return
		case attempt == transferAttempts:
			m.r.Log.Error("cannot copy the snapshots and the recovery window", logkey.Peer, order.Replaces, logkey.Err, err)
			report(schema.TransferFailed, err.Error())
			return
		}
		wait.Sleep(ctx, m.cfg.Poll)
	}
}

// attempt copies what this node lacks.
func (m *mover) attempt(ctx context.Context, order schema.PlacedReplica, report func(schema.TransferPhase, string)) error {
	from := order.Replaces
	eng, err := m.ConsistentEngine()
	if err != nil {
		return err
	}
	if err := loss.CheckTransfer(m.r.Links(), m.r.Res, order); err != nil {
		return err
	}
	if setting.Protection.InForce(m.r.Tree, m.r.Res, m.r.Node) {
		return fmt.Errorf("%s protects its own recovery window", m.r.Node)
	}
	if err := m.adoptRetention(ctx, from); err != nil {
		return err
	}
	for points := m.store.Timeline().Points; len(points) > 0 && m.lags(from, points[0].At) && ctx.Err() == nil; {
		report(schema.TransferWaits, fmt.Sprintf("%s has not replayed the log up to %v, where the recovery window on %s begins", from, points[0].At, m.r.Node))
		wait.Sleep(ctx, m.cfg.Poll/minPause)
	}
	if _, err := eng.TakeSnapshot(ctx, snapshot.TransferSpec); err != nil {
		return err
	}
	cancelled := context.Cause(ctx)
	adoptErr := m.adoptVerdict(from)
	if err := cmp.Or(cancelled, adoptErr); err != nil {
		return err
	}
	return m.copyFrom(ctx, from, func(text string) { report(schema.TransferRuns, text) })
}

// copyFrom runs the transfer from a member.
func (m *mover) copyFrom(ctx context.Context, from string, report func(string)) error {
	report("it begins")
	source := &supplier{Controller: m.Controller, name: from, report: report}
	reported, paced := time.Now(), time.Now()
	var meter wording.ProgressMeter
	return snapshot.Receiver{Store: m.cfg.Store, Budget: m.cfg.Transfers, Pause: source.pause,
		Ask: func(ctx context.Context, request string) ([]byte, error) {
			return source.fetch(ctx, url.Values{transferKey: {request}}, snapshot.MaxTransferAnswer)
		},
		Progress: func(done, total int64) {
			if now := time.Now(); now.Sub(reported) >= m.cfg.Poll {
				reported = now
				report(meter.Text(now, done, total))
			}
		},
		Pace: func(ctx context.Context, read int64) {
			if rate := m.cfg.ReadRate(); rate > 0 {
				wait.Sleep(ctx, time.Duration(read)*time.Second/time.Duration(rate)-time.Since(paced))
			}
			paced = time.Now()
		},
	}.Run(ctx)
}

// adoptRetention extends the retention of this node to that of a member, and waits for the first base snapshot. It
// never shortens the retention.
func (m *mover) adoptRetention(ctx context.Context, from string) error {
	link, want := m.retainer.link(), schema.Retained.Of(m.r.Res, from).Get(m.r.Tree).Policy()
	if want.Keep == 0 {
		return nil
	}
	want = policy.LongerRetention(link.Get(m.r.Tree), want)
	m.r.Put(link.To(want))
	m.r.Wake()
	for end := time.Now().Add(m.timeout()); time.Now().Before(end) && ctx.Err() == nil; wait.Sleep(ctx, m.cfg.Poll/minPause) {
		if line := m.store.Timeline(); len(line.Points) > 0 && schema.RetentionPolicy(line.Policy) == want {
			return nil
		}
	}
	return errors.New("the new replica cannot keep a recovery window; marsadm status names the cause")
}

// lags reports whether the recovery window of a member still grows, and has not reached a position.
func (m *mover) lags(from string, at logfile.Position) bool {
	s := m.r.Links()
	in := plan.ReadMemberState(s, m.r.Res, from)
	return in.Attach && schema.Retained.Of(m.r.Res, from).Get(s).Growing && extent.After(at, in.DiskPosition())
}

// adoptVerdict publishes durably that the recovery points from a member can have wrong content, if a scrub has found
// that.
func (m *mover) adoptVerdict(from string) error {
	s, link := m.r.Links(), schema.Differed.Of(m.r.Res, m.r.Node)
	until, in := schema.Differed.Of(m.r.Res, from).Get(s), plan.ReadMemberState(s, m.r.Res, from)
	if at := in.DiskPosition(); verifystate.CheckRecoveryWindow(s, m.r.Res, from, at) != nil && !extent.After(until, at) {
		until = logfile.Position{Log: at.Log, Offset: at.Offset + 1}
	}
	if !extent.After(until, link.Get(s)) {
		return nil
	}
	setErr := replica.OwnedBy(m.r, link).Set(until)
	syncErr := m.r.Sync()
	return cmp.Or(setErr, syncErr)
}
