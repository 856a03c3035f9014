package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"mars/cluster/command/ops"
	"mars/cluster/model/drill"
	"mars/cluster/model/service"
	"mars/cluster/model/space"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

const (
	awaitInterval = 100 * time.Millisecond // between two reads of the tree while the drill waits for its snapshot
	watchInterval = 500 * time.Millisecond // between two checks whether it has to yield
)

var errStopped = errors.New("marsd has stopped")

// run is one drill.
type run struct {
	*controller
	res  symlinktree.Resource
	plan drill.Plan

	began    time.Time
	failure  error // of the trial
	obstacle error // why that failure does not count
	recorded bool
}

func (n *controller) newRun(r symlinktree.Resource, plan drill.Plan) *run {
	return &run{controller: n, res: r, plan: plan, began: time.Now()}
}

// carryOut runs the drill, and records its result or its interruption. It fails only if it cannot write a link.
func (r *run) carryOut(ctx context.Context) error {
	if err := r.recordBegin(r.res, r.plan); err != nil {
		return err
	}
	cause := r.whyYield()
	if cause == nil {
		cause = r.testWatched(ctx)
	}
	if r.recorded {
		return nil
	}
	if ctx.Err() != nil {
		cause = errStopped
	}
	return r.recordInterruption(r.res, cmp.Or(r.obstacle, cause, errStopped), time.Since(r.began))
}

// testWatched runs the failover test until it has to yield. The error matters only if no result was recorded.
func (r *run) testWatched(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() {
		for wait.Sleep(ctx, watchInterval) == nil {
			if cause := r.whyYield(); cause != nil {
				cancel(cause)
			}
		}
	})
	err := r.test(ctx)
	return cmp.Or(context.Cause(ctx), err)
}

func (r *run) test(ctx context.Context) error {
	s, err := r.Session("rehearse", r.res).Reopen()
	if err != nil {
		return err
	}
	s.Timeout = r.plan.Timeout
	trial := drill.Trial{
		Service: service.For(r.Tree.Snapshot(), r.res, r.node),
		Check:   r.plan.Check,
		Output:  drill.OutputFile(r.Tree.Root(), r.res, r.node),
	}
	test := ops.FailoverTest{
		Scheduled: true,
		Test:      func(snap status.SnapshotReport) (int, bool) { return r.try(ctx, trial, snap) },
		Record:    r.record,
	}
	if trial.IsEmpty() {
		return test.Fail(s, drill.ErrNothingToTest)
	}
	return test.Run(ctx, s)
}

// try runs the trial on a snapshot. A timeout is a failure, and each other end of ctx leaves the drill without a result.
func (r *run) try(ctx context.Context, trial drill.Trial, snap status.SnapshotReport) (code int, valid bool) {
	trial.Devices = map[string]string{volume.First: snap.Device}
	for _, v := range snap.Volumes {
		trial.Devices[v.Name] = v.Device
	}
	late := fmt.Errorf("it has not finished within its timeout of %s", input.FormatSpan(r.plan.Timeout))
	limited, cancel := context.WithDeadlineCause(ctx, r.began.Add(r.plan.Timeout), late)
	defer cancel()
	if err := r.host.Try(limited, r.res, trial); err != nil {
		r.failure = cmp.Or(context.Cause(limited), err)
		code = 1
	}
	return code, ctx.Err() == nil
}

// record stores a result. It drops a failure that an obstacle can have caused before the watch has noticed that.
func (r *run) record(result schema.Rehearsal, cause error) error {
	failure := cmp.Or(cause, r.failure)
	if failure != nil {
		if obstacle := r.whyYield(); obstacle != nil {
			r.obstacle = obstacle
			return nil
		}
	}
	result.Took = time.Since(r.began)
	err := r.recordResult(r.res, r.plan, result, failure)
	r.recorded = err == nil
	return err
}

// whyYield returns why the drill must not go on; nil if it may.
func (r *run) whyYield() error {
	c := r.status(r.res)
	if schema.Drills.Of(r.res).Read(c.Tree).Stamp != r.plan.Stamp {
		return errors.New("its schedule has changed")
	}
	if why := drill.Obstacle(c.Tree, r.res, drill.SeenBy(c.Tree, r.res, c), r.node); why != "" {
		return errors.New(why)
	}
	var used int64
	for _, snap := range c.Snapshots(r.node) {
		if drill.OwnsSnapshot(snap.Name, snap.Temporary) {
			used += snap.UsedBytes
		}
	}
	return checkRoom(r.host.Room(), used)
}

// checkRoom ends a drill whose snapshot has used so many bytes before older snapshots or recovery points would have to
// make room for it.
func checkRoom(room space.ResyncRoom, used int64) error {
	const largestMargin = 1 << 30
	switch {
	case room.Left <= min(room.Limit/8, largestMargin):
		return errors.New("the space for snapshots is short")
	case used > room.Limit:
		return fmt.Errorf("its snapshot has reached the budget of %s", wording.SizeText(room.Limit))
	}
	return nil
}
