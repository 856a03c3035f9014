package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"sync"

	"mars/cluster/internal/daemon/diskless"
	"mars/cluster/internal/model/trust"
	"mars/cluster/local"
	"mars/device/kernel"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/transport"
)

var _ transport.DeviceServer = (*handler)(nil)

// newRemote returns the part for remote attachments.
func (w *worker) newRemote(retry local.Backoff) *diskless.Part {
	cfg := diskless.Config{Local: w.Local, Clients: w.clients, Peer: w.n.peers.Client, Retry: retry,
		Lineage: func() *lineage.Tracker { return w.versions.lineage }, Rotate: func(next logfile.Name) error { return w.switcher.rotate(next) },
		MemoryFS: vfs.OS, Memory: w.cfg.NBDDir, Timeout: cmp.Or(w.cfg.NBDDeadTimeout, kernel.DefaultConfig().DeadConn)}
	if w.cfg.OpenExport != nil { // there is no directory of sockets
		cfg.MemoryFS, cfg.Memory = w.FS, w.Path(schema.MemberLocalDir)
	}
	return diskless.New(cfg)
}

// handOverRoles hands over the resources on which applications of other nodes depend, before marsd stops. If the
// machine shuts down, it also hands over the resources with automatic failover. A reload moves nothing.
func (n *Node) handOverRoles(shutsDown bool) {
	if n.HandsOver() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), diskless.StopTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, w := range n.allWorkers() {
		if done := w.remote.PrepareStop(shutsDown && w.auto.Active()); done != nil {
			wg.Go(func() {
				if wait.For(ctx, done) != nil {
					w.Log.Warn("marsd stops although its handover has not ended")
				}
			})
		}
	}
	wg.Wait()
}

// ServeDevice passes the requests of a full node of the cluster to the writer lock, which also requires a remote
// attachment.
func (h *handler) ServeDevice(_ context.Context, peer, resource string) (func(io.ReadWriteCloser), error) {
	if err := h.checkFullMember(peer); err != nil {
		return nil, err
	}
	w, err := h.resource(resource)
	if err != nil {
		return nil, err
	}
	return func(conn io.ReadWriteCloser) {
		w.Log.Debug("the connection of a diskless client has ended", logkey.Peer, peer, logkey.Err, w.remote.WriterLock.Serve(peer, conn))
	}, nil
}

func (h *handler) checkFullMember(peer string) error {
	if trust.StandingOf(h.n.tree, peer) != trust.Member || peer == h.n.cfg.Node {
		return fmt.Errorf("%s does not know %s as another full member of the cluster: %w", h.n.cfg.Node, peer, fs.ErrPermission)
	}
	return nil
}
