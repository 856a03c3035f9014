package daemon

import (
	"time"

	"mars/cluster/daemon/peers"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// treeEventTimeout is how long the kernel may take to report a changed directory.
const treeEventTimeout = 10 * time.Second

// CatchUp returns when the tree has all links that other processes have written before.
func (p *StatusPublisher) CatchUp() {
	if err := p.cfg.Tree.CatchUp(treeEventTimeout); err != nil {
		p.cfg.Log.Warn("cannot read the tree", logkey.Err, err)
	}
}

// AnswerNudge publishes the present state of this node for a peer that has asked for changes. The tree is read and the
// users of the devices are counted after the question. Questions that arrive during an answer share the next one.
func (p *StatusPublisher) AnswerNudge() {
	begun := p.answers.Load()
	p.answerMu.Lock()
	defer p.answerMu.Unlock()
	if !p.answers.CompareAndSwap(begun, begun+1) {
		return
	}
	asked := p.cfg.Tree.Clock().Now()
	p.cfg.Workers.SuspendBatching()
	p.CatchUp()
	if p.cfg.BlockDevices != nil {
		p.cfg.BlockDevices.Look()
	} else if p.cfg.FuseDevices != nil {
		p.cfg.FuseDevices.Look()
	}
	p.publishHeard()
	p.put(schema.Answered.Of(p.cfg.Node).To(asked))
	p.PublishHeartbeat()
}

// publishAnswerSupport creates the link with which this node answers a nudge. Peers that see it do not take a heartbeat
// for an answer.
func (p *StatusPublisher) publishAnswerSupport() {
	if link := schema.Answered.Of(p.cfg.Node); !link.Exists(p.cfg.Tree) {
		p.put(link.To(peers.PreliminaryStamp))
	}
}

// HeardStep is the smallest change that publishHeard publishes.
const HeardStep = time.Minute

// publishHeard publishes up to which time this node has contact with all others. The removal of tombstones depends on it,
// and the heartbeat does not tell it. It is published only at the start and when a peer asks for changes, so that it
// causes no traffic in an idle cluster.
func (p *StatusPublisher) publishHeard() {
	s := p.cfg.Tree.Snapshot()
	var heard symlinktree.Stamp
	for _, h := range symlinktree.Hosts(s) {
		if at, ok := schema.Time.Of(h).Lookup(s); ok && h != p.cfg.Node && (heard == 0 || at < heard) {
			heard = at
		}
	}
	link := schema.Heard.Of(p.cfg.Node)
	if published, ok := link.Lookup(s); heard > 0 && (!ok || heard < published || heard-published >= symlinktree.Stamp(HeardStep)) {
		p.put(link.To(heard))
	}
}
