package cluster

import (
	"context"
	"io"

	"mars/cluster/internal/command/change"
	"mars/cluster/internal/command/control"
	"mars/cluster/internal/daemon/auto/autorole"
	"mars/internal/format/schema"
	"mars/transport"
)

var _ transport.ChannelServer = (*handler)(nil)

func (n *Node) newAutoService() *autorole.Service {
	return autorole.New(autorole.Config{Node: n.cfg.Node, Tree: n.tree, FS: n.cfg.FS, Log: n.log,
		Peer: n.peers.Client, TreeFails: n.treeFails, WakeAll: n.wakeAll})
}

// runAutoService runs the service until the workers have ended, because their last requests need a lease.
func (n *Node) runAutoService(ctx context.Context) {
	running, cancel := context.WithCancel(context.Background())
	n.wg.Go(func() { n.auto.Run(running) })
	<-ctx.Done()
	if !n.abandoned.Load() {
		<-n.workersEnded
	}
	cancel()
}

// announceStop tells the standbys how long they have to wait for this node.
func (n *Node) announceStop() {
	if !n.abandoned.Load() {
		n.auto.AnnounceStop()
	}
}

func (w *worker) newAutoPart() *autorole.Part {
	return w.n.auto.NewPart(autorole.PartConfig{Local: w.Local,
		ID:        func() int64 { return w.held.Resource },
		HasDevice: func() bool { return w.device.Exists() && !schema.Opened.Of(w.Res, w.Node).Exists(w.Tree) },
		Apply: func(batch []change.Op) error {
			return control.InDaemon("auto-failover", w.Tree, control.Env{FS: w.FS, Now: w.cfg.Now}, w.Log).For(string(w.Res)).Apply(batch)
		}})
}

// ServeChannel passes the connections of voters and of heartbeats to the service for automatic failover.
func (h *handler) ServeChannel(_ context.Context, peer, channel string) (func(io.ReadWriteCloser), error) {
	if err := h.checkFullMember(peer); err != nil {
		return nil, err
	}
	return h.n.auto.ServeChannel(peer, channel)
}
