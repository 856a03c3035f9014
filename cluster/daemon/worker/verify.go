package worker

import (
	"time"

	"mars/cluster/daemon/scrub"
	"mars/symlinktree"
)

// How long a scrub waits for a member, in multiples of Config.Scan: see scrub.Config.
const (
	VerifyGraceScans   = 10
	verifyTimeoutScans = 600
)

// newVerifier connects the verifier of a resource with this node.
func (w *Worker) newVerifier() *scrub.Verifier {
	return scrub.New(w.ctx, w.Replica, scrub.Config{
		Snapshots: w.Snapshots.Store, Shared: &w.limits.verifiers, Transfers: w.limits.transfers,
		Grace: VerifyGraceScans * w.cfg.Scan, Timeout: verifyTimeoutScans * w.cfg.Scan, Publish: w.cfg.Scan,
		RetryMin: w.cfg.RetryMin, RetryMax: w.cfg.RetryMax,
		Peer: w.shared.Peers.Client, Alive: w.shared.Peers.Alive, Room: w.roomForRepair, KeptWrites: w.PITR.KeptWrites,
		IsFilling: w.checksums.Busy,
		Spare:     func(bytes int64) error { return w.shared.SnapshotRoom.Check(w.Dir(), bytes) },
		Age:       func(s symlinktree.Stamp) time.Duration { return w.shared.LinkAges.Age(s, w.shared.Tree.Clock().Now()) },
	})
}
