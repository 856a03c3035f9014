package daemon

import (
	"context"
	"io"
	"net/url"
	"time"

	"mars/cluster/daemon/archiver"
	"mars/cluster/daemon/autorole"
	"mars/cluster/daemon/events"
	"mars/cluster/daemon/peers"
	"mars/cluster/daemon/pitr"
	"mars/cluster/daemon/worker"
	"mars/cluster/model/remote"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
	"mars/transport"
)

// The code in dataport*.go answers the requests that peers send to the data port of this node. It checks that a peer
// may ask, and passes the request on to the part of the node or of a worker that has the answer.

// DataPortConfig has the parts of the node that answer.
type DataPortConfig struct {
	Node    string
	Tree    *symlinktree.Tree
	Peers   *peers.Set
	Workers *worker.Set
	Auto    *autorole.Service
	Events  *events.Keeper

	Poll        time.Duration // how often a subscription checks whether it may send more of a log than so far
	RootHangs   func() bool
	AnswerNudge func() // publishes the present state of the node
}

// DataPort answers the requests of peers: peers.Set those for the tree, the workers those for logs and devices. None
// changes a resource, because changes arrive with the tree. Received notes what a peer's copy of a log has, for which a
// FLUSH can wait.
type DataPort struct {
	*peers.Set
	cfg DataPortConfig
}

// NewDataPort returns the DataPort for the server of a node.
func NewDataPort(cfg DataPortConfig) *DataPort { return &DataPort{Set: cfg.Peers, cfg: cfg} }

var (
	_ transport.Handler          = (*DataPort)(nil)
	_ transport.ReplicaReader    = (*DataPort)(nil)
	_ transport.ZeroFinder       = (*DataPort)(nil)
	_ transport.DigestFileReader = (*DataPort)(nil)
	_ transport.PastSender       = (*DataPort)(nil)
	_ transport.DeviceServer     = (*DataPort)(nil)
	_ transport.ChannelServer    = (*DataPort)(nil)
)

// Nudge publishes the present state of this node for a peer that waits for it.
func (h *DataPort) Nudge(_ context.Context, peer string) error {
	if !h.cfg.RootHangs() { // blocked answers would use up the requests of the server
		h.cfg.AnswerNudge()
	}
	h.Retry(peer)
	return nil
}

// SendPast answers a request about the recovery window or the archive.
func (h *DataPort) SendPast(ctx context.Context, peer, resource string, query url.Values, out io.Writer) error {
	if w, err := h.resource(resource); err == nil && pitr.AsksPresent(query) {
		if _, opens := remote.AttachmentOn(h.cfg.Tree, w.Res, peer); opens { // it can set a restore point without being a member
			return w.PITR.Serve(ctx, peer, query, out)
		}
	}
	w, err := h.content(peer, resource)
	if err != nil {
		return err
	}
	if query.Has(archiver.SuccessorKey) {
		return w.Archiver.ServeSuccessor(peer, out)
	}
	return w.PITR.Serve(ctx, peer, query, out)
}

// ServeDevice passes the requests of a full node of the cluster to the writer lock, which also requires a remote
// attachment.
func (h *DataPort) ServeDevice(_ context.Context, peer, resource string) (func(io.ReadWriteCloser), error) {
	if err := h.checkFullMember(peer); err != nil {
		return nil, err
	}
	w, err := h.resource(resource)
	if err != nil {
		return nil, err
	}
	return func(conn io.ReadWriteCloser) {
		w.Log.Debug("the connection of a diskless client has ended", logkey.Peer, peer, logkey.Err, w.Remote.WriterLock.Serve(peer, conn))
	}, nil
}

// ServeChannel passes requests for events to their keeper, and the connections of voters and of heartbeats to the service
// for automatic failover.
func (h *DataPort) ServeChannel(_ context.Context, peer, channel string) (func(io.ReadWriteCloser), error) {
	if channel == events.Channel {
		return h.cfg.Events.Serve(peer)
	}
	if err := h.checkFullMember(peer); err != nil {
		return nil, err
	}
	return h.cfg.Auto.ServeChannel(peer, channel)
}
