// Package dataport answers the requests that peers send to the data port of this node. It checks that a peer may ask,
// and passes the request on to the part of the node or of a worker that has the answer.
package dataport

import (
	"context"
	"io"
	"net/url"
	"time"

	"mars/cluster/internal/daemon/archiver"
	"mars/cluster/internal/daemon/auto/autorole"
	"mars/cluster/internal/daemon/events"
	"mars/cluster/internal/daemon/peers"
	"mars/cluster/internal/daemon/pitr"
	"mars/cluster/internal/daemon/worker"
	"mars/cluster/internal/model/remote"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
	"mars/transport"
)

// Config has the parts of the node that answer.
type Config struct {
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

// Handler answers the requests of peers: peers.Set those for the tree, the workers those for logs and devices. None
// changes a resource, because changes arrive with the tree. Received notes what a peer's copy of a log has, for which a
// FLUSH can wait.
type Handler struct {
	*peers.Set
	cfg Config
}

// New returns the Handler for the server of a node.
func New(cfg Config) *Handler { return &Handler{Set: cfg.Peers, cfg: cfg} }

var (
	_ transport.Handler          = (*Handler)(nil)
	_ transport.ReplicaReader    = (*Handler)(nil)
	_ transport.ZeroFinder       = (*Handler)(nil)
	_ transport.DigestFileReader = (*Handler)(nil)
	_ transport.PastSender       = (*Handler)(nil)
	_ transport.DeviceServer     = (*Handler)(nil)
	_ transport.ChannelServer    = (*Handler)(nil)
)

// Nudge publishes the present state of this node for a peer that waits for it.
func (h *Handler) Nudge(_ context.Context, peer string) error {
	if !h.cfg.RootHangs() { // blocked answers would use up the requests of the server
		h.cfg.AnswerNudge()
	}
	h.Retry(peer)
	return nil
}

// SendPast answers a request about the recovery window or the archive.
func (h *Handler) SendPast(ctx context.Context, peer, resource string, query url.Values, out io.Writer) error {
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
func (h *Handler) ServeDevice(_ context.Context, peer, resource string) (func(io.ReadWriteCloser), error) {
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
func (h *Handler) ServeChannel(_ context.Context, peer, channel string) (func(io.ReadWriteCloser), error) {
	if channel == events.Channel {
		return h.cfg.Events.Serve(peer)
	}
	if err := h.checkFullMember(peer); err != nil {
		return nil, err
	}
	return h.cfg.Auto.ServeChannel(peer, channel)
}
