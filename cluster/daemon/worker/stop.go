package worker

import (
	"context"
	"sync"
	"time"

	"mars/cluster/daemon/diskless"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

// StopTimeout bounds a clean stop: once for the resources without, and once for those with block devices. Later workers
// are stopped without write-back, which the log makes safe. Both and HandOverRoles take less than TimeoutStopSec of
// marsd.service.
const StopTimeout = 50 * time.Second

// StopGrace is how long workers may then take to close everything.
const StopGrace = time.Second

// HandOverRoles hands over the resources on which applications of other nodes depend, before marsd stops. If the
// machine shuts down, it also hands over the resources with automatic failover.
func (set *Set) HandOverRoles(shutsDown bool) {
	ctx, cancel := context.WithTimeout(context.Background(), diskless.StopTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, w := range set.All() {
		if done := w.Remote.PrepareStop(shutsDown && w.auto.Active()); done != nil {
			wg.Go(func() {
				if wait.For(ctx, done) != nil {
					w.Log.Warn("marsd stops although its handover has not ended")
				}
			})
		}
	}
	wg.Wait()
}

// Stop ends all workers. Those whose devices stay are stopped last, because the users of these devices wait from
// then on.
func (set *Set) Stop() {
	set.mu.Lock()
	set.stopping = true
	var idle, serving []*Worker
	for _, w := range set.workers {
		if w.Devices.Outlives() {
			serving = append(serving, w)
		} else {
			idle = append(idle, w)
		}
	}
	set.mu.Unlock()
	set.stopWorkers(idle)
	set.stopWorkers(serving)
}

func (set *Set) stopWorkers(workers []*Worker) {
	for _, w := range workers {
		if set.shared.Node.Abandoned() {
			w.cancel()
		} else {
			w.Closing.Store(true)
			w.Wake()
		}
	}
	late, stop := context.WithTimeout(context.Background(), StopTimeout)
	defer stop()
	if !awaitStopped(late, workers) {
		for _, w := range workers {
			if !wait.TryReceive(w.done) {
				set.cfg.Log.Error("a resource does not stop; what is missing on its disk is in its log", logkey.Resource, string(w.Res))
				w.cancel()
			}
		}
		grace, stop := context.WithTimeout(context.Background(), StopGrace)
		defer stop()
		if set.shared.Node.Abandoned() {
			grace = context.Background()
		}
		awaitStopped(grace, workers) // a worker whose disk does not answer is abandoned
	}
}

// awaitStopped waits until all workers have ended. It returns false if ctx ends before.
func awaitStopped(ctx context.Context, workers []*Worker) bool {
	for _, w := range workers {
		if wait.For(ctx, w.done) != nil {
			return false
		}
	}
	return true
}

// abandon closes everything that the worker has open, without writing back or publishing anything. It also ends a
// worker that does not stop in time: writes that its disk lacks are in its log.
func (w *Worker) abandon() {
	w.Devices.Cut() // disconnect clients first: they must not get errors of the closing engine
	w.Remote.Close()
	w.Fencing.Abandon()
	w.closeRequests()
	for {
		if eng := w.Engine(); eng != nil {
			eng.Abandon()
		}
		if w.step.name == "" {
			break
		}
		c := <-w.step.ready // it ends soon, because its context has ended
		w.step.name = ""
		if c.apply != nil {
			c.apply()
		}
	}
	w.Fetcher.Stop()
	w.Syncer.Stop()
	w.Devices.Abandon()
	if w.openDisk != nil {
		if err := w.openDisk.Close(); err != nil {
			w.Log.Error("cannot close the disk", logkey.Err, err)
		}
	}
	w.logs.CloseChain()
}
