package worker

import (
	"context"
	"sync"
	"time"

	"mars/internal/sys/wait"
	"mars/logfile"
)

// AwaitRecovery waits until each worker has finished its start, has failed or makes no progress, or until ctx ends.
func (set *Set) AwaitRecovery(ctx context.Context) {
	var wg sync.WaitGroup
	for _, w := range set.All() {
		wg.Go(func() {
			w.awaitRecovery(ctx)
			if next := set.Get(w.Res); next != nil && next != w { // w has only cleaned up after an earlier membership
				next.awaitRecovery(ctx)
			}
		})
	}
	wg.Wait()
}

// recoveryProgress changes while a resource reads its log or writes its disk.
type recoveryProgress struct {
	read    logfile.Position
	written int64
}

func (w *Worker) awaitRecovery(ctx context.Context) {
	if wait.For(ctx, w.start.ticket.Load().admitted) != nil {
		return
	}
	for before := (recoveryProgress{}); ; {
		select {
		case <-w.settled:
			return
		case <-w.done:
			return
		case <-ctx.Done():
			return
		case <-time.After(w.DiskGracePeriod):
		}
		var now recoveryProgress
		if eng := w.Engine(); eng != nil {
			now = recoveryProgress{eng.Status().IngestEnd, eng.Progress()}
		}
		if now == before {
			w.Log.Warn("the start of the resource makes no progress: marsd does not wait for it")
			return
		}
		before = now
	}
}

// noteSettled closes w.settled after the first round that has begun no transition.
func (w *Worker) noteSettled() {
	if !wait.TryReceive(w.settled) {
		if w.step.name == "" && !w.hasSuccessor() {
			close(w.settled)
		}
	}
}
