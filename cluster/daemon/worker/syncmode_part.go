package worker

import (
	"fmt"
	"syscall"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/message"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// The code in syncmode*.go carries out and publishes the sync mode that package plan chooses.
//
// In synchronous and semi-synchronous mode, a FLUSH on the primary waits until other members have the log. Either they
// report how much of it their copies have, and the engine counts them, or the fencing enforcer makes the FLUSH wait for
// the standbys of the role record.

// SyncModeConfig connects a Part with the worker of its resource.
type SyncModeConfig struct {
	*replica.Replica
	Scan           time.Duration // see cluster.Config
	Messages       message.Board
	SendReports    func(on bool)                    // to the primary
	ConfirmDurably func(on bool)                    // applies to the reports, and to the confirmations of a standby
	HasOwnDevice   func() bool                      // there is a device that belongs to no attachment
	EndKnown       func(*symlinktree.Snapshot) bool // this node knows where its own logs end
	LeasedMembers  func() int                       // see plan.SyncModeFacts
}

// syncModePart applies the sync mode of one resource to its engine, and publishes it. Only the goroutine of the worker uses it.
type syncModePart struct {
	replica.NopPart
	SyncModeConfig

	promise   schema.Promise // to the clients of this node
	successor string         // the member because of which FLUSH fails; "": none
	durable   bool           // this node confirms only what is durable here

	standbys    int       // see plan.Standbys.Wanted
	tooFewSince time.Time // zero: there are enough standbys
}

// newSyncModePart returns the part of a resource. It continues the promise of an earlier marsd.
func newSyncModePart(cfg SyncModeConfig) *syncModePart {
	return &syncModePart{SyncModeConfig: cfg, promise: schema.SyncPromise.Of(cfg.Res, cfg.Node).Get(cfg.Tree)}
}

// Collect adds the facts by which the planner chooses the sync mode.
func (p *syncModePart) Collect(_ *symlinktree.Snapshot, f *plan.Facts) {
	f.SyncMode = &plan.SyncModeFacts{
		Promise:       p.promise,
		HasOwnDevice:  p.HasOwnDevice(),
		LeasedMembers: p.LeasedMembers(),
	}
}

// Execute carries out plan.SetSyncMode.
func (p *syncModePart) Execute(s *symlinktree.Snapshot, a plan.Action) (_ replica.Transition, handled bool) {
	set, ok := a.(plan.SetSyncMode)
	if !ok {
		return nil, false
	}
	p.noteStandbys(set.Standbys)
	p.ConfirmDurably(set.Durable)
	p.durable = set.Durable
	if p.Engine() != nil {
		p.refuseFlushes(set.Successor)
		p.storePromise(s, set)
		p.SendReports(set.Reports)
		p.countMembers(set.Mode)
		p.Engine().KeepMembers(symlinktree.Members(s, p.Res))
	}
	return nil, true
}

func (p *syncModePart) noteStandbys(standbys plan.Standbys) {
	p.standbys = standbys.Wanted
	switch {
	case standbys.Wanted == 0:
		// A change of the limits does not end a lack of standbys.
	case !standbys.TooFew:
		p.tooFewSince = time.Time{}
	case p.tooFewSince.IsZero():
		p.tooFewSince = time.Now()
	}
}

// refuseFlushes lets each FLUSH fail while this node has a successor.
func (p *syncModePart) refuseFlushes(successor string) {
	var refusal error
	if successor != "" {
		refusal = fmt.Errorf("resource %s: %s has been promoted, and does not get these writes: %w", p.Res, successor, syscall.ESHUTDOWN)
		if p.successor == "" && p.HasOwnDevice() {
			p.Log.Warn("another member has been promoted, so each FLUSH fails in synchronous mode; close the device", logkey.Peer, successor)
		}
	}
	p.Engine().RefuseConfirm(refusal)
	p.successor = successor
}

// storePromise keeps the promise for the next round and the next marsd.
func (p *syncModePart) storePromise(s *symlinktree.Snapshot, set plan.SetSyncMode) {
	if set.Mode.Members == 0 && p.promise == (schema.Promise{}) {
		return
	}
	if link := schema.SyncPromise.Of(p.Res, p.Node); link.Get(s) != set.Promise && p.Member() {
		p.Put(link.To(set.Promise)) // not synced: no device outlasts a power cut
	}
	p.promise = set.Promise
}

// countMembers tells the engine for how many members a FLUSH waits.
func (p *syncModePart) countMembers(mode symlinktree.SyncMode) {
	if p.standbys > 0 {
		p.Engine().SetConfirm(device.Confirm{}) // the fencing enforcer adds the standbys to each FLUSH
		return
	}
	changed := p.Engine().SetConfirm(device.Confirm{Members: mode.Members, Patience: mode.Patience})
	if changed {
		p.Log.Info("what FLUSH waits for", "mode", mode.String())
	}
}
