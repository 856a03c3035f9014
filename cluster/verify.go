package cluster

import (
	"context"
	"errors"
	"time"

	"mars/cluster/internal/daemon/verifier"
	"mars/cluster/space"
	"mars/symlinktree"
	"mars/transport"
)

// How long a scrub waits for a member, in multiples of Config.Scan: see verifier.Config.
const (
	verifyGraceScans   = 10
	verifyTimeoutScans = 600
)

// newVerifier connects the verifier of a resource with this node.
func (w *worker) newVerifier() *verifier.Verifier {
	n := w.n
	return verifier.New(w.ctx, w.Replica, verifier.Config{
		Snapshots: w.snapshots.Store, ScrubSums: w.scrubSums, Shared: &n.verifiers, Transfers: n.transfers,
		Grace: verifyGraceScans * n.cfg.Scan, Timeout: verifyTimeoutScans * n.cfg.Scan, Publish: n.cfg.Scan,
		RetryMin: n.cfg.RetryMin, RetryMax: n.cfg.RetryMax,
		Peer: n.peers.Client, Alive: n.peers.Alive, Room: w.roomForRepair, KeptWrites: w.pitr.KeptWrites,
		Spare: func(bytes int64) error { return n.snapshotRoom.Check(w.Dir(), bytes) },
		Age:   func(s symlinktree.Stamp) time.Duration { return n.linkAges.Age(s, n.tree.Clock().Now()) },
	})
}

// roomForRepair returns an error if the log of a repair could lead to emergency mode.
func (w *worker) roomForRepair() error {
	if st := w.n.space.State(string(w.Res), w.emergencyLimit()); st.Level >= space.LevelPurge || st.Near || st.Emergency {
		return errors.New("the space for logs is short; a replica that differs much needs marsadm invalidate --full")
	}
	return nil
}

var _ transport.DigestFileReader = (*handler)(nil)

func (h *handler) ReadDigestFile(_ context.Context, peer, resource, token string, off int64, p []byte) (int64, error) {
	w, err := h.content(peer, resource)
	if err != nil {
		return 0, err
	}
	return w.verify.ReadDigests(token, p, off)
}
