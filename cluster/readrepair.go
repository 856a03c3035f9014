package cluster

import (
	"context"

	"mars/cluster/internal/daemon/readrepair"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
)

// newReplicas connects the reads from replicas with this node.
func (w *worker) newReplicas() *readrepair.Replicas {
	return readrepair.New(w.Replica, readrepair.Config{
		Peer: w.n.peers.Client, Alive: w.n.peers.Alive, Retry: w.cfg.RetryMin,
		GivenUp:      func() bool { return w.own.lastDiscarded() > 0 },
		RepairedFile: w.Path(schema.HealedFile),
	})
}

func (h *handler) ReadForMember(ctx context.Context, peer, resource string, off, length int64, since string) ([]byte, error) {
	w, err := h.content(peer, resource)
	if err != nil {
		return nil, err
	}
	return w.replicas.Answer(ctx, peer, extent.Range{Off: off, Len: length}, since)
}
