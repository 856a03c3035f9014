package csi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"mars/cluster/admin"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

// agent carries out the tasks that only this node can do, such as a snapshot, and deletes the outdated records of this
// node.
type agent struct {
	*Driver
	workers   sync.WaitGroup
	withdrawn sync.Map  // by the token of each task with a worker: the function that tells the worker of a withdrawal
	swept     time.Time // when the stages were last compared with the mounts
}

const (
	retryPause    = time.Second
	sweepInterval = 30 * time.Second
	copyTime      = 10000 * time.Hour // no timeout: only the withdrawal of its task cancels a copy
)

// run works until ctx ends.
func (a *agent) run(ctx context.Context) {
	defer a.workers.Wait()
	a.retry(ctx, func() (err error) {
		if st, err := a.Admin.NodeStatus(ctx); !st.Joined {
			return cmp.Or(err, fmt.Errorf("%s has not joined its cluster yet", a.Host))
		}
		ofTasks := func(key string) bool { return tasks.starting("")(key) || results.starting("")(key) }
		ended := a.Admin.WatchSelectedAnnotations(ctx, ofTasks, func(annotations map[string]string) bool {
			dispatchErr := a.dispatch(ctx, annotations)
			sweepErr := a.sweep(ctx)
			err = cmp.Or(dispatchErr, sweepErr)
			return err != nil
		})
		return cmp.Or(ended, err)
	})
}

// retry repeats a step until it succeeds or ctx ends.
func (a *agent) retry(ctx context.Context, step func() error) {
	for last := ""; ctx.Err() == nil; wait.Sleep(ctx, retryPause) {
		err := step()
		if err == nil || ctx.Err() != nil {
			return
		}
		if err.Error() != last {
			last = err.Error()
			a.Log.Warn("a step has failed, and will be retried", logkey.Err, err)
		}
	}
}

// dispatch gives each task of this node a worker, and tells the workers of withdrawn tasks.
func (a *agent) dispatch(ctx context.Context, annotations map[string]string) error {
	ordered, tasksErr := tasks.decode(annotations)
	begun, err := results.decode(annotations)
	if err := cmp.Or(tasksErr, err); err != nil {
		return err
	}
	wanted := make(map[string]bool)
	for _, t := range ordered {
		wanted[t.Token] = true
		a.start(ctx, t, !begun[t.Token].Done)
	}
	for _, r := range begun {
		a.start(ctx, r.Task, false)
	}
	for token, withdraw := range a.withdrawn.Range {
		if !wanted[token.(string)] {
			withdraw.(context.CancelFunc)()
		}
	}
	return nil
}

// start starts the worker of a task of this node, unless it runs. The worker carries the task out if that is due,
// waits for its withdrawal, and cleans up.
func (a *agent) start(ctx context.Context, t task, due bool) {
	if _, runs := a.withdrawn.Load(t.Token); runs || t.Host != a.Host {
		return
	}
	wanted, withdraw := context.WithCancel(ctx)
	a.withdrawn.Store(t.Token, withdraw)
	a.workers.Go(func() {
		defer a.withdrawn.Delete(t.Token)
		if due {
			a.retry(wanted, func() error { return a.carryOut(wanted, t) })
		}
		<-wanted.Done()
		a.retry(ctx, func() error { return a.cleanUp(ctx, t) })
	})
}

// carryOut does a task and records its result. It returns only errors that it has not recorded.
func (a *agent) carryOut(ctx context.Context, t task) (err error) {
	r := result{Task: t}
	if err := results.put(ctx, a.Admin, t.Token, r); err != nil {
		return err
	}
	switch t.Action {
	case keepSnapshot:
		var s admin.Snapshot
		s, err = a.takeSnapshot(ctx, t)
		r.Size, r.Time = s.Size, time.Now()
	case copySnapshot:
		err = a.copySnapshot(ctx, t)
	case flushMount:
		err = a.flushMount(ctx, t.Volume)
	case failOver:
		var loss lossLimit
		if loss, err = parseMaxLoss(t.MaxLoss); err == nil {
			err = a.failOver(ctx, t.Volume, loss)
		}
	case setRetention:
		_, err = a.Admin.SetRetention(ctx, t.Volume, t.Retention, admin.Options{})
	default:
		err = refused("the driver on %s does not know the task %q: upgrade it", a.Host, t.Action)
	}
	s := statusOf(err)
	r.Done = true
	r.Code = s.Code()
	r.Error = fmt.Sprintf("%.350s", s.Message())
	return results.put(ctx, a.Admin, t.Token, r)
}

func (a *agent) cleanUp(ctx context.Context, t task) error {
	r, found, err := results.get(ctx, a.Admin, t.Token)
	if err != nil {
		return err
	}
	if found && r.Task.Host != a.Host {
		return nil // the snapshot has moved
	}
	if t.Action == keepSnapshot {
		if _, err := a.Admin.DeleteSnapshot(ctx, t.Volume, t.Snapshot, admin.Options{}); ignoreMissing(err) != nil {
			return err
		}
	}
	return results.delete(ctx, a.Admin, t.Token)
}

func (a *agent) takeSnapshot(ctx context.Context, t task) (s admin.Snapshot, err error) {
	if s, err := a.usableSnapshot(ctx, t); err == nil { // taken before a kill
		return s, nil
	}
	if t.At == "" {
		if err := a.flushVolume(ctx, t); err != nil {
			return s, err
		}
	}
	s, _, err = a.Admin.TakeSnapshot(ctx, t.Volume, t.Snapshot, admin.SnapshotOptions{At: t.At})
	switch code := admin.CodeOf(err); {
	case code == admin.CodeExists:
		return a.usableSnapshot(ctx, t)
	case code == admin.CodeSalvaged && t.At == "": // the snapshot has exactly what the application reads from the volume
		a.Log.Warn("a scrub has cast doubt on the volume of this snapshot", logkey.Resource, t.Volume, logkey.Err, err)
		return s, nil
	}
	return s, err
}

// flushVolume makes sure that marsd on this node has all that applications have written. It does not freeze the file
// system, because a killed driver would leave it frozen.
func (a *agent) flushVolume(ctx context.Context, t task) error {
	st, err := a.primaryStatus(ctx, t.Volume)
	if err != nil {
		return err
	}
	for _, o := range st.Openings {
		_, staged, err := stages.get(ctx, a.Admin, stageKey(t.Volume, o.Host))
		if staged && o.Host != a.Host && !o.Silent && !o.Stale {
			err = a.delegate(ctx, task{Action: flushMount, Host: o.Host, Volume: t.Volume, Snapshot: t.Snapshot})
		}
		if err != nil {
			return err
		}
	}
	if err = a.flushMount(ctx, t.Volume); err == nil && len(st.Openings) > 0 {
		_, err = a.primaryStatus(ctx, t.Volume) // the primary role may have followed the writer meanwhile
	}
	return err
}

// primaryStatus returns the state of a volume, and refuses unless this node is its primary.
func (a *agent) primaryStatus(ctx context.Context, volume string) (admin.Status, error) {
	st, err := a.Admin.Status(ctx, volume, admin.Options{})
	if err == nil && st.Primary != a.Host {
		err = refused("%s is no longer the primary of %s", a.Host, volume)
	}
	return st, err
}

// flushMount writes the cache of a volume, if this node has staged it.
func (a *agent) flushMount(ctx context.Context, volume string) error {
	m, err := a.stagedMount(ctx, volume)
	if m == nil {
		return err
	}
	if err := a.checkMount(ctx, volume, m); errors.Is(err, errStaleMount) {
		return nil // its cache cannot reach the volume any more
	} else if err != nil {
		return err
	}
	return m.Sync()
}

// copySnapshot fills a new volume. A repeated copy writes the same ranges, so the rest still reads as zeroes.
func (a *agent) copySnapshot(ctx context.Context, t task) error {
	from, err := a.usableSnapshot(ctx, t)
	if err != nil {
		return err
	}
	if v, found, err := volumes.find(ctx, a.Admin, t.For); !found || v.Ready {
		return cmp.Or(err, refused("%s is not being created, so it is not overwritten", t.For))
	}
	_, err = a.Admin.CopySnapshot(ctx, from, t.For, admin.Options{Force: true, Timeout: copyTime})
	return copyError(t, err)
}

// copyError returns the result of a task that copies. A copy with lost sectors has failed, so its volume never becomes
// ready, and each repetition copies again.
func copyError(t task, err error) error {
	if admin.CodeOf(err) == admin.CodeSalvaged {
		return refused("this recovery point of %s has lost sectors, so it is not copied; marsadm clone copies the rest", t.Volume)
	}
	return err
}

// sweep deletes the stages of this node that have no mount, as after a reboot. They would keep the volume here.
func (a *agent) sweep(ctx context.Context) error {
	if time.Since(a.swept) < sweepInterval {
		return nil
	}
	a.swept = time.Now()
	all, err := stages.list(ctx, a.Admin, "")
	for _, s := range all {
		if s.Host != a.Host {
			continue
		}
		if m, _ := mountAt(s.Path); m != nil { // without the lock, which would make a call fail
			continue
		}
		if unlock, busy := a.lock(s.Volume); busy == nil {
			releaseErr := a.releaseUnmounted(ctx, s.Volume)
			err = cmp.Or(err, releaseErr)
			unlock()
		}
	}
	return err
}
