package worker

import (
	"time"

	"mars/internal/format/schema"
	"mars/internal/sys/wait"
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

// maxSuspendWait is how long a busy worker can delay the answer to a peer.
const maxSuspendWait = 250 * time.Millisecond

// publishBatching follows the positions in a round. It publishes whether the engine batches. A resource that has never
// done so gets no link.
func (w *Worker) publishBatching(s *symlinktree.Snapshot) {
	eng := w.Engine()
	batching := eng != nil && eng.Batching()
	if batching || schema.Batching.Of(w.Res, w.Node).Exists(s) {
		show(w, schema.Batching, batching)
	}
	w.schedule.batching.Store(batching)
	w.schedule.published.Fire()
}

// batchesProgress reports whether progress waits for BatchRound. It never does where members confirm writes: the links
// then tell what a failover would lose, and the rounds of the primary watch the standbys and the sync mode.
func (w *Worker) batchesProgress() bool {
	confirms := w.auto.Active() || schema.SyncMode.Of(w.Res).Get(w.Tree).Members > 0
	return w.cfg.BatchProgress && w.schedule.batching.Load() && !confirms
}

// SuspendBatching makes writeback and progress links prompt for some seconds, because a command or a peer is likely to
// wait for them. It causes no round of a resource that does not batch. It can be called from any goroutine.
func (w *Worker) SuspendBatching() {
	if eng := w.Engine(); eng != nil {
		eng.SuspendBatching()
	}
	if w.schedule.batching.Load() {
		w.Wake()
	}
}

// SuspendBatching suspends the batching of all resources. It returns when they have published their positions, or after
// maxSuspendWait.
func (set *Set) SuspendBatching() {
	workers := set.All()
	for _, w := range workers {
		w.SuspendBatching()
	}
	deadline := time.Now().Add(maxSuspendWait)
	for _, w := range workers {
		w.awaitPrompt(deadline)
	}
}

// awaitPrompt waits until a round has found that the resource does not batch.
func (w *Worker) awaitPrompt(deadline time.Time) {
	for w.schedule.batching.Load() {
		published := w.schedule.published.Wait()
		if !w.schedule.batching.Load() || !wait.AtMost(time.Until(deadline), published) {
			return
		}
	}
}
