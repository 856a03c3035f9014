package daemon

import (
	"context"
	"time"

	"mars/cluster/daemon/peers"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

// PublishHeartbeat publishes the Lamport time of the node: it shows that the node is alive, and answers nodes that wait
// for changes. The users of the devices and the sizes of the disks are published before.
func (p *StatusPublisher) PublishHeartbeat() { p.writeHeartbeat(true) }

// diskSizeLimit is how long a heartbeat waits for the sizes of the disks.
const diskSizeLimit = 2 * time.Second

// writeHeartbeat publishes the heartbeat on this machine. It sends it to peers only if shared is set.
func (p *StatusPublisher) writeHeartbeat(shared bool) {
	workers := p.cfg.Workers.All()
	for _, w := range workers {
		w.PublishUse()
	}
	p.diskSizes.Do(diskSizeLimit, func() {
		for _, w := range workers {
			w.PublishNewDiskSize()
		}
	})
	p.cfg.RootWatch.PublishSilence()
	p.noteLamportTime()
	switch err := p.cfg.Tree.WriteHeartbeat(shared); {
	case p.cfg.RootWatch.ProbeHangs():
		p.cfg.Peers.NoteTreeFault(message.ErrTreeHangs)
	case err == nil:
		p.cfg.Peers.NoteTreeWritable()
	case message.IsTreeFault(err):
		p.cfg.Peers.NoteTreeFault(err)
	default:
		p.cfg.Log.Error("cannot write link", logkey.Path, schema.Time.Of(p.cfg.Node).Path, logkey.Err, err)
	}
}

// Run publishes a heartbeat in each interval until ctx ends, and notes a fault of the tree if that takes too long.
func (p *StatusPublisher) Run(ctx context.Context) {
	start, renewed := time.Now(), time.Duration(0)
	tick := time.NewTicker(p.cfg.Heartbeat)
	defer tick.Stop()
	var clock peers.StepWatch
	clock.Stepped(p.cfg.Now())
	beat := func(i int) {
		uptime := time.Since(start).Truncate(p.cfg.Heartbeat) // the time at which this tick was due
		if err := p.RenewStatusLinks(renewed, uptime); err != nil {
			p.cfg.Log.Error("cannot renew the times of the status links", logkey.Err, err)
		}
		renewed = uptime
		if clock.Stepped(p.cfg.Now()) {
			p.cfg.Peers.GreetAll(ctx)
		}
		p.publishInodes()
		p.writeHeartbeat(p.cfg.Peers.SharesHeartbeat(i))
		if i%10 == 0 {
			p.publishNodeStatus()
			p.cfg.Peers.ClearOldProblems()
		}
	}
	flow := p.markFlow()
	for i, written := 1, start; wait.For(ctx, tick.C) == nil; i++ {
		switch {
		case p.cfg.RootWatch.WriteLinks(func() { beat(i) }):
			written = time.Now()
			flow = p.markFlow()
		case p.takesLinks(&flow):
			written = time.Now()
			p.writeBareHeartbeat()
		case time.Since(written) < p.cfg.RootWatch.Deadline() && !p.cfg.RootWatch.ProbeHangs():
			p.cfg.Peers.NoteTreeFault(message.ErrTreeSlow)
		default:
			p.cfg.Peers.NoteTreeFault(message.ErrTreeHangs)
		}
	}
}

// linkFlow is a sample of the number of changes in the tree.
type linkFlow struct {
	at  time.Time
	seq uint64
}

// busyLinks is the number of links per second that a file system takes only if it is healthy. The heartbeats of peers
// alone are fewer.
const busyLinks = 50

func (p *StatusPublisher) markFlow() linkFlow { return linkFlow{time.Now(), p.cfg.Tree.Seq()} }

// takesLinks reports whether other links were written since a sample, which it renews. A late heartbeat then waits for
// the processors or for its turn, and not for the file system.
func (p *StatusPublisher) takesLinks(since *linkFlow) bool {
	before := *since
	*since = p.markFlow()
	flows := float64(since.seq-before.seq) > busyLinks*since.at.Sub(before.at).Seconds()
	return flows && !p.cfg.RootWatch.ProbeHangs()
}

// writeBareHeartbeat keeps a busy node alive for its peers while the links that precede its heartbeat are late.
func (p *StatusPublisher) writeBareHeartbeat() {
	p.bareBeats.Do(p.cfg.Heartbeat, func() {
		if err := p.cfg.Tree.WriteHeartbeat(true); message.IsTreeFault(err) {
			p.cfg.Peers.NoteTreeFault(err)
		}
	})
}

// noteLamportTime notes how far the Lamport clock has come, so that links have an age in real time.
func (p *StatusPublisher) noteLamportTime() {
	if err := p.cfg.LinkAges.Note(p.cfg.Tree.Clock().Now()); err != nil {
		p.cfg.Log.Debug("cannot write the ages of links", logkey.Err, err) // marsadm then falls back to stamps
	}
}
