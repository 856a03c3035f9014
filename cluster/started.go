package cluster

import (
	"context"
	"sync"
	"time"

	"mars/internal/sys/wait"
	"mars/logfile"
)

// AwaitRecovery waits until Ready is closed and each resource has attached its disk and read its logs, and a primary
// that need not wait for other members serves its device. It does not wait for a resource that has failed, or has made
// no progress for Config.DiskPatience. It returns the cause of ctx if that ends before.
func (n *Node) AwaitRecovery(ctx context.Context) error {
	if err := wait.For(ctx, n.workersRun); err != nil {
		return err
	}
	var wg sync.WaitGroup
	for _, w := range n.allWorkers() {
		wg.Go(func() {
			w.awaitRecovery(ctx)
			if next := n.worker(w.Res); next != nil && next != w { // w has only cleaned up after an earlier membership
				next.awaitRecovery(ctx)
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

// recoveryProgress changes while a resource reads its log or writes its disk.
type recoveryProgress struct {
	read    logfile.Position
	written int64
}

func (w *worker) awaitRecovery(ctx context.Context) {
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
func (w *worker) noteSettled() {
	if !wait.TryReceive(w.settled) {
		if w.step.name == "" && !w.hasSuccessor() {
			close(w.settled)
		}
	}
}
