package daemon

import (
	"context"

	"mars/cluster/daemon/resync"
	"mars/internal/format/blockquery"
	"mars/internal/storage/extent"
	"mars/logfile"
	"mars/transport"
)

// AnswerQuery answers a query of a resync.
func (h *DataPort) AnswerQuery(ctx context.Context, peer, resource string, q blockquery.SyncQuery, dst []byte) ([]byte, transport.Position, error) {
	w, err := h.content(peer, resource)
	if err != nil {
		return nil, transport.Position{}, err
	}
	return w.Syncer.AnswerQuery(ctx, q, dst)
}

// ReadRange reads a range of the disk for a resync.
func (h *DataPort) ReadRange(ctx context.Context, peer, resource string, off int64, p []byte) (transport.Position, error) {
	w, err := h.content(peer, resource)
	if err != nil {
		return transport.Position{}, err
	}
	return w.Syncer.ReadRange(ctx, p, off)
}

// ReadReplica reads a range of a replica that has reached a position.
func (h *DataPort) ReadReplica(
	ctx context.Context, peer, resource string, off int64, p []byte, since transport.Position,
) (transport.Position, error) {
	w, err := h.content(peer, resource)
	if err != nil {
		return transport.Position{}, err
	}
	if since.Log == blockquery.AnyLog {
		return w.Syncer.ReadReplica(ctx, p, off, logfile.Position{})
	}
	at, err := resync.Position(since)
	if err != nil {
		return transport.Position{}, err
	}
	return w.Syncer.ReadReplica(ctx, p, off, at)
}

// ReadForMember reads a range that the disk of a member cannot return.
func (h *DataPort) ReadForMember(ctx context.Context, peer, resource string, off, length int64, since string) ([]byte, error) {
	w, err := h.content(peer, resource)
	if err != nil {
		return nil, err
	}
	return w.Replicas.Answer(ctx, peer, extent.Range{Off: off, Len: length}, since)
}

// Digests returns the digests of a range, which a resync compares.
func (h *DataPort) Digests(
	ctx context.Context, peer, resource string, key []byte, off, length, chunk int64,
) ([][32]byte, transport.Position, error) {
	w, err := h.content(peer, resource)
	if err != nil {
		return nil, transport.Position{}, err
	}
	return w.Syncer.Digests(ctx, key, off, length, chunk)
}

// Zeros returns how much of a range is known to be zero.
func (h *DataPort) Zeros(ctx context.Context, peer, resource string, off, length int64) (int64, transport.Position, error) {
	w, err := h.content(peer, resource)
	if err != nil {
		return 0, transport.Position{}, err
	}
	return w.Syncer.Zeros(ctx, off, length)
}

// Changes returns the regions and the sectors that were written since a position.
func (h *DataPort) Changes(ctx context.Context, peer, resource string, size int64, since transport.Position) (bitmap, sectors []byte, err error) {
	w, err := h.content(peer, resource)
	if err != nil {
		return nil, nil, err
	}
	base, err := resync.Position(since)
	if err != nil {
		return nil, nil, err
	}
	return w.Syncer.Changes(ctx, size, base)
}

// ReadDigestFile reads the digests that a scrub has computed here.
func (h *DataPort) ReadDigestFile(_ context.Context, peer, resource, token string, off int64, p []byte) (int64, error) {
	w, err := h.content(peer, resource)
	if err != nil {
		return 0, err
	}
	return w.Verifier.ReadDigests(token, p, off)
}
