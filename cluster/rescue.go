package cluster

import (
	"context"

	"mars/cluster/internal/daemon/rescue"
	"mars/internal/format/extent"
	"mars/internal/format/schema"
)

// newReplicas connects the reads from replicas with this node.
func (w *worker) newReplicas() *rescue.Replicas {
	return rescue.New(w.Replica, rescue.Config{
		Peer: w.n.peers.Client, Alive: w.n.peers.Alive, Retry: w.cfg.RetryMin,
		GivenUp:    func() bool { return w.own.lastDiscarded() > 0 },
		HealedFile: w.Path(schema.HealedFile),
	})
}

func (h *handler) ReadForMember(ctx context.Context, peer, resource string, off, length int64, since string) ([]byte, error) {
	w, err := h.content(peer, resource)
	if err != nil {
		return nil, err
	}
	return w.replicas.Answer(ctx, peer, extent.Range{Off: off, Len: length}, since)
}
