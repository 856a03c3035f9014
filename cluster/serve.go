package cluster

import (
	"context"
	"fmt"
	"io/fs"

	"mars/cluster/fullsync"
	"mars/cluster/internal/daemon/peers"
	"mars/cluster/internal/model/buildtag"
	"mars/cluster/internal/model/growth"
	"mars/cluster/internal/model/trust"
	"mars/internal/format/replicaread"
	"mars/internal/format/schema"
	"mars/internal/format/syncquery"
	"mars/logfile"
	"mars/symlinktree"
	"mars/transport"
)

// handler answers the requests of peers: peers.Set those for the tree, the workers those for logs and devices. None
// changes a resource, because changes arrive with the tree. Received notes what a peer's copy of a log has, for which a
// FLUSH can wait.
type handler struct {
	*peers.Set
	n *Node
}

var (
	_ transport.Handler       = (*handler)(nil)
	_ transport.ReplicaReader = (*handler)(nil)
	_ transport.ZeroFinder    = (*handler)(nil)
)

func (h *handler) Nudge(_ context.Context, peer string) error {
	if !h.n.callTimeouts.rootHangs() { // blocked answers would use up the requests of the server
		h.n.answerNudge()
	}
	h.Retry(peer)
	return nil
}

func (h *handler) OpenLog(_ context.Context, peer, resource, log string) (transport.LogSource, error) {
	w, err := h.content(peer, resource)
	if err != nil {
		return nil, err
	}
	name, err := logfile.ParseName(log)
	if err != nil {
		return nil, err
	}
	source, err := w.openLog(name)
	if err != nil {
		return nil, err
	}
	urgent := func() bool { return schema.SyncMode.Of(w.Res).Get(h.n.tree).Members > 0 }
	return memberLog{
		LogSource: &pacedLog{LogSource: source, urgent: urgent},
		served:    source,
		urgent:    urgent,
		check:     func() error { return h.checkReader(peer, w.Res) },
	}, nil
}

// memberLog ends a subscription as soon as its reader is no member any more.
type memberLog struct {
	transport.LogSource
	served *servedLog
	urgent func() bool
	check  func() error
}

// Awaited lets the log go first on a saturated network while a FLUSH waits for it.
func (l memberLog) Awaited() bool { return l.urgent() }

// Lend lets the transport send recent bytes from where they are.
func (l memberLog) Lend(off int64, n int) (p []byte, done func()) {
	if l.check() != nil {
		return nil, nil // ReadAt reports it
	}
	return l.served.lend(off, n)
}

func (l memberLog) ReadAt(p []byte, off int64) (int, error) {
	if err := l.check(); err != nil {
		return 0, err
	}
	return l.LogSource.ReadAt(p, off)
}

// checkReader returns an error unless a peer may get logs and data of a resource.
func (h *handler) checkReader(peer string, r symlinktree.Resource) error {
	if trust.MayRead(h.n.tree, r, peer) {
		return nil
	}
	return fmt.Errorf("%s does not know %s as a member of %s: %w", h.n.cfg.Node, peer, r, fs.ErrPermission)
}

// content returns the worker of a resource for a peer that asks for logs or data. Only members get them. An older
// release gets none of a resource with further volumes: it would take the address space for one device.
func (h *handler) content(peer, name string) (*worker, error) {
	w, err := h.resource(name)
	if err != nil {
		return nil, err
	}
	if err := h.checkReader(peer, w.Res); err != nil {
		return nil, err
	}
	if buildtag.IsOlder(h.n.tree, peer) && growth.HasVolumes(h.n.tree, w.Res, w.Node) {
		return nil, fmt.Errorf("resource %s has further volumes, which the release of %s does not know: upgrade it", name, peer)
	}
	return w, nil
}

// resource returns the worker of a resource. A starting node may not have it yet: then the peer has to ask again.
func (h *handler) resource(name string) (*worker, error) {
	if err := symlinktree.ValidName(name); err != nil {
		return nil, err
	}
	w := h.n.worker(symlinktree.Resource(name))
	if w == nil {
		if schema.Disk.Of(symlinktree.Resource(name), h.n.cfg.Node).Exists(h.n.tree) {
			return nil, fmt.Errorf("resource %s is not open on %s: %w", name, h.n.cfg.Node, transport.ErrBusy)
		}
		return nil, fmt.Errorf("resource %s is not on %s: %w", name, h.n.cfg.Node, fs.ErrNotExist)
	}
	return w, nil
}

func (h *handler) AnswerQuery(ctx context.Context, peer, resource string, q syncquery.Valid, dst []byte) ([]byte, transport.Position, error) {
	w, err := h.content(peer, resource)
	if err != nil {
		return nil, transport.Position{}, err
	}
	return w.sync.AnswerQuery(ctx, q, dst)
}

func (h *handler) ReadRange(ctx context.Context, peer, resource string, off int64, p []byte) (transport.Position, error) {
	w, err := h.content(peer, resource)
	if err != nil {
		return transport.Position{}, err
	}
	return w.sync.ReadRange(ctx, p, off)
}

func (h *handler) ReadReplica(
	ctx context.Context, peer, resource string, off int64, p []byte, since transport.Position,
) (transport.Position, error) {
	w, err := h.content(peer, resource)
	if err != nil {
		return transport.Position{}, err
	}
	if since.Log == replicaread.AnyLog {
		return w.sync.ReadReplica(ctx, p, off, logfile.Position{})
	}
	at, err := fullsync.Position(since)
	if err != nil {
		return transport.Position{}, err
	}
	return w.sync.ReadReplica(ctx, p, off, at)
}

func (h *handler) Digests(
	ctx context.Context, peer, resource string, key []byte, off, length, chunk int64,
) ([][32]byte, transport.Position, error) {
	w, err := h.content(peer, resource)
	if err != nil {
		return nil, transport.Position{}, err
	}
	return w.sync.Digests(ctx, key, off, length, chunk)
}

func (h *handler) Zeros(ctx context.Context, peer, resource string, off, length int64) (int64, transport.Position, error) {
	w, err := h.content(peer, resource)
	if err != nil {
		return 0, transport.Position{}, err
	}
	return w.sync.Zeros(ctx, off, length)
}

func (h *handler) Changes(ctx context.Context, peer, resource string, size int64, since transport.Position) ([]byte, error) {
	bitmap, _, err := h.ChangedSectors(ctx, peer, resource, size, since)
	return bitmap, err
}

func (h *handler) ChangedSectors(ctx context.Context, peer, resource string, size int64, since transport.Position) (bitmap, sectors []byte, err error) {
	w, err := h.content(peer, resource)
	if err != nil {
		return nil, nil, err
	}
	base, err := fullsync.Position(since)
	if err != nil {
		return nil, nil, err
	}
	return w.sync.ChangedSectors(ctx, size, base)
}

// Received handles the report of a member that its copy of a log has length bytes.
func (h *handler) Received(_ context.Context, peer, resource, log string, length int64) error {
	w, err := h.resource(resource)
	if err != nil {
		return err
	}
	name, err := logfile.ParseName(log)
	if err != nil {
		return err
	}
	eng := w.Engine()
	if !trust.MayRead(w.Links(), w.Res, peer) || eng == nil {
		// The membership or the engine may appear shortly: ErrBusy makes the member repeat its report.
		return fmt.Errorf("resource %s: %s does not wait for reports of %s: %w", resource, h.n.cfg.Node, peer, transport.ErrBusy)
	}
	return eng.Received(peer, logfile.Position{Log: name, Offset: length})
}
