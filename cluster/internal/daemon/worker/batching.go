package worker

import (
	"time"

	"mars/cluster/internal/daemon/replica"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// While the engine batches a steady trickle of writes, the worker batches its progress, too: each link costs all
// members a write and a round. The link batching tells that to status, and to commands that wait for a position.

// Shortest times between two publications while progress is batched.
const (
	// BatchRound is longer than the pause that starts writeback then. So a script that waits for a progress link before
	// each write is not taken for a trickle.
	BatchRound = time.Second
	batchRates = 5 * time.Second
)

// publishBatching publishes whether the engine batches. A resource that has never done so gets no link.
func (w *Worker) publishBatching(s *symlinktree.Snapshot) {
	eng := w.Engine()
	batching := eng != nil && replica.ControlsOf(eng).Batching()
	w.schedule.batching.Store(batching)
	if batching || schema.Batching.Of(w.Res, w.Node).Exists(s) {
		show(w, schema.Batching, batching)
	}
}

// batchesProgress reports whether progress waits for BatchRound. It never does on a primary whose rounds measure the lag
// of its standbys, or publish that its sync mode is degraded.
func (w *Worker) batchesProgress() bool {
	watchesMembers := w.auto.Active() || schema.SyncMode.Of(w.Res).Get(w.Tree).Members > 0
	return w.cfg.BatchProgress && w.schedule.batching.Load() && !(watchesMembers && w.Remote.IsPrimary())
}

// SuspendBatching makes writeback and progress links prompt for some seconds, because a command or a peer is likely to
// wait for them. It causes no round of a resource that does not batch. It can be called from any goroutine.
func (w *Worker) SuspendBatching() {
	if eng := w.Engine(); eng != nil {
		replica.ControlsOf(eng).SuspendBatching()
	}
	if w.schedule.batching.Load() {
		w.Wake()
	}
}

// SuspendBatching suspends the batching of all resources.
func (set *Set) SuspendBatching() {
	for _, w := range set.All() {
		w.SuspendBatching()
	}
}
