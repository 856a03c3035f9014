package plan

import (
	"mars/cluster/model/remote"
	"mars/internal/format/schema"
)

// The code in remote*.go decides on the remote attachment of a node, on the right to write, and on live handovers, so
// that a device stays open on any node while the primary changes. Package diskless collects its facts and executes its
// actions.

// remotePlanner is a decision with short names for what this package reads most.
type remotePlanner struct {
	*Decision
	*RemoteFacts
	node       string
	logging    bool
	designated bool              // by the link primary
	order      remote.Attachment // of this node; zero: there is none
	handsOver  bool              // a live handover runs after the actions so far
}

func newRemotePlanner(d *Decision) remotePlanner {
	facts := d.Facts.Remote
	p := remotePlanner{
		Decision:    d,
		RemoteFacts: facts,
		node:        d.Facts.Node,
		logging:     d.Facts.Mode == ModeLogging,
		designated:  d.Self.Primary == d.Facts.Node,
		handsOver:   facts.Live.Running != nil,
	}
	p.order, _ = remote.AttachmentOn(d.Tree, d.Res, p.node)
	return p
}

// leads reports whether this node is actual and designated primary, and does not stop.
func (p *remotePlanner) leads() bool { return p.logging && p.designated && !p.Facts.Closing }

// planRemote adds the actions for remote attachments and live handovers.
func planRemote(d *Decision) {
	if d.Facts.Remote == nil {
		return
	}
	p := newRemotePlanner(d)
	if !p.logging {
		p.returnRole()
	} else if p.leads() {
		p.steerHandover()
	}
	if p.Stop.Wanted && !p.delaysStop() {
		p.Emit(AllowStop{})
	}
	for _, step := range []func(){p.steerAttachment, p.grant, p.claim} {
		if d.Busy || plans[EndAttachment](d) { // the end of a remote attachment changes the facts about the right to write
			return
		}
		step()
	}
}

// runs reports whether marsd on a host was heard lately, and has not stopped since.
func (p *remotePlanner) runs(host string) bool {
	return host == p.node || (p.Peers.Alive[host] && !schema.Alive.Of(host).Is(p.Tree, false))
}

// delaysStop reports whether a stopping marsd has to wait. It may stop when the primary role stays, or when the next
// primary serves and no remote attachment of this node is in its way.
func (p *remotePlanner) delaysStop() bool {
	if p.logging && p.designated && p.goal().To != "" {
		return true
	}
	if p.replacesFailover() && p.awaitsService() {
		return true
	}
	next := p.Self.Primary
	if remote.HandedOver(p.Tree, p.Res, p.node) && p.runs(next) && !p.IsPrimary(next) {
		return true
	}
	attachmentEnds := p.order.Auto || (p.Own != nil && p.attachmentEnds())
	return attachmentEnds && (p.Stop.Unused || p.Busy)
}

// awaitsService reports whether the service has yet to stop, or the links have yet to tell that it has.
func (p *remotePlanner) awaitsService() bool {
	return serviceIsStopping(p.Decision) || plans[ReportService](p.Decision)
}
