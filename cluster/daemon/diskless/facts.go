package diskless

import (
	"errors"
	"time"

	"mars/cluster/command/rules"
	"mars/cluster/daemon/forward"
	"mars/cluster/model/remote"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// returnWindow is how long after a live handover the primary role can return.
const returnWindow = 2 * time.Minute

// Collect adds the facts for package plan.
func (p *Part) Collect(s *symlinktree.Snapshot, f *plan.Facts) {
	p.logging = f.Mode == plan.ModeLogging
	list := remote.Attachments(s, p.Res)
	service := f.Service
	formats := service != nil && len(service.Reserved) > 0
	unused := f.OpenCount == 0 && !f.HeldInUse && !formats && (f.Exported || !p.Clients.AwaitsAny())
	p.informWriterLock(s, f, list, unused)
	p.closes.Store(f.Busy == plan.CloseDevice{}.String() || f.Busy == plan.RemakeBlock{}.String())
	p.Devices.SetForwarded(p.own != nil && !p.logging)

	facts := &plan.RemoteFacts{
		Attachments: list,
		Own:         p.ownFacts(s, f, unused),
		Opened:      schema.Opened.Of(p.Res, p.Node).Exists(s),
		Unused:      unused,
		Writer:      p.WriterLock.Writer(),
		RetryWaits:  p.Retry.Reason() != "",
		Claimed:     p.WriterLock.Claimed(),
		ClaimWaits:  p.claims.retry.Reason() != "",
		Counted:     p.claims.counted,
		Live:        p.liveFacts(s, list),
		Stop:        p.stopFacts(f),
	}
	facts.NextWriter, facts.WriterDue = p.WriterLock.NextWriter()
	if eng := p.Engine(); eng != nil && facts.WriterDue {
		facts.LogWorks = eng.Status().Mode == device.Logging
	}
	f.Remote = facts
	f.Route = p.routeFacts()

	justHanded := time.Since(p.live.since) < returnWindow && remote.HandedBy(s, p.Res, p.Node) != ""
	roleCanReturn := justHanded && (!p.logging || len(list) > 0)
	p.live.polls = roleCanReturn || facts.Stop.Wanted
}

// routeFacts describes the writer lock and the route. It follows ownFacts, which reads the state of the attachment.
func (p *Part) routeFacts() *plan.RouteFacts {
	layout, open := p.WriterLock.Layout()
	facts := &plan.RouteFacts{
		HasDevice:      p.Devices.Exists(),
		Outdated:       p.WriterLock.Outdated(),
		WriterLockOpen: open,
		OpenTried:      p.tried,
		Hurries:        p.live.hurry != nil,
	}
	if eng := p.Engine(); eng != nil && open {
		facts.LayoutChanged = !eng.Layout().Same(layout)
	}
	if p.own != nil {
		facts.Revoked = p.own.revoked
		facts.AwaitsWriter = errors.Is(p.own.seen.Problem, forward.ErrAwaitsWriter)
	}
	if p.probe != nil {
		facts.Probed = p.probe.handover
	}
	return facts
}

// ownFacts describes the attachment of this node; nil if there is none.
func (p *Part) ownFacts(s *symlinktree.Snapshot, f *plan.Facts, unused bool) *plan.OwnAttachment {
	if p.own == nil {
		return nil
	}
	state := p.own.State()
	p.own.seen = state
	facts := &plan.OwnAttachment{
		ID:            p.own.id,
		Primary:       state.Primary,
		Writes:        state.Writes,
		LooksReadOnly: p.own.looksReadOnly,
		Stale:         state.Stale,
		Overdue:       state.Overdue,
		Rebooted:      state.Rebooted,
		Flushed:       p.own.Flushed(),
		HasDevice:     p.Devices.Exists(),
		DiskOpen:      p.Engine() != nil,
		LayoutChanged: !p.own.Layout().Same(p.own.layout),
		EpochFailed:   p.own.epochFailed,
	}
	if f.Busy != "" {
		return facts // the transition can be closing the devices
	}
	if order, _ := remote.AttachmentOn(s, p.Res, p.Node); order.Closing && !unused {
		p.Devices.Look()
	}
	facts.DeviceStays = f.Closing && p.Devices.Leaves()
	facts.WritableBlock = p.Devices.HasWritableBlock()
	facts.ReadOnlyBlock = p.Devices.HasReadOnlyBlock()
	facts.Attaching = p.Devices.Attaching()
	return facts
}

func (p *Part) liveFacts(s *symlinktree.Snapshot, list []remote.Attachment) plan.LiveFacts {
	facts := plan.LiveFacts{
		Refusal: func(h schema.LiveHandover) error {
			return rules.CheckPrimary(s, rules.PrimaryInput{Res: p.Res, Host: h.To, IgnoreSync: h.IgnoreSync, Live: true})
		},
		Outcome:    p.live.published,
		Retried:    p.live.retry.Pause > 0,
		RetryWaits: p.live.retry.Reason() != "",
		Followed:   p.live.followed,
	}
	if p.live.running != nil {
		facts.Running = p.live.running.facts()
	}
	for _, o := range list {
		if o.ID == p.WriterLock.Writer() && o.Host != p.Node && rules.IsFollowed(s, p.Res, o) {
			facts.FollowTo = o.Host
			break
		}
	}
	if old := remote.HandedBy(s, p.Res, p.Node); old != "" && p.returnDue() {
		facts.ReturnDue = true
		facts.MayReturn = rules.MayReturn(s, p.Res, p.Node, old)
		for _, o := range list {
			if time.Since(p.WriterLock.Greeted(o.Host)) > rules.ReturnAfter/2 {
				facts.Absent = append(facts.Absent, o.Host)
			}
		}
	}
	return facts
}

// returnDue reports whether the last handover has had its time to succeed, and is still recent.
func (p *Part) returnDue() bool {
	// The stamp is that of the start of the handover. It tells a marsd that has started later that the handover is old.
	began := time.Duration(p.Tree.Clock().Now() - p.live.designation)
	known := time.Since(p.live.since)
	return known > rules.ReturnAfter && known < returnWindow && began < 2*returnWindow
}

func (p *Part) stopFacts(f *plan.Facts) plan.StopFacts {
	if !p.stop.wanted.Load() {
		return plan.StopFacts{}
	}
	p.stop.unused = p.stop.unused || f.OpenCount == 0
	return plan.StopFacts{Wanted: true, Failed: p.stop.failed, Unused: p.stop.unused}
}
