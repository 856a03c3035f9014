package pitr

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"mars/cluster/model/exclusion"
	"mars/cluster/model/job"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// Device is what a round of the worker has found.
type Device struct {
	Primary bool         // this node logs, and is the designated primary
	Hidden  bool         // ... and has no device, and has planned the round with plan.Facts.Withheld
	Log     logfile.Name // the log that it writes
}

// rewinder rolls the device of a primary back, and undoes interrupted rollbacks.
type rewinder struct {
	*Controller
	turn chan struct{} // has a value while a rollback, an undo or a fill runs

	mu       sync.Mutex
	device   Device
	closing  bool               // a rollback needs the device closed
	inUse    bool               // ... and the device has users
	state    schema.RewindState // of the running rollback or undo
	failed   error              // of the last undo
	failedAt time.Time
	abort    context.CancelCauseFunc // cancels the writes of the last rollback or undo; nil: there was none
}

// Unfinished reports whether the disk is in the middle of a rollback.
func (p *Controller) Unfinished() bool { return p.store.Rewinding() != nil }

// WantsClosed reports whether a rollback waits for the worker to remove the device, or runs.
func (p *Controller) WantsClosed() bool {
	p.rewinder.mu.Lock()
	defer p.rewinder.mu.Unlock()
	return p.rewinder.closing
}

// DeviceInUse tells a waiting rollback that the device cannot be removed.
func (p *Controller) DeviceInUse() {
	p.rewinder.update(func(w *rewinder) { w.closing, w.inUse = false, true })
}

// update changes the state, and wakes the worker.
func (w *rewinder) update(change func(*rewinder)) {
	w.mu.Lock()
	change(w)
	w.mu.Unlock()
	w.r.Wake()
}

// round publishes the state, and undoes an interrupted rollback that no job continues.
func (w *rewinder) round(d Device) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.device = d
	if !d.Primary && w.abort != nil {
		w.abort(errNotPrimary)
	}
	state := w.state
	open := w.store.Rewinding()
	switch {
	case state.Phase != "" || open == nil:
	case open.Info().Ended != "":
		state = schema.RewindState{Phase: schema.RewindStuck, Text: open.Info().Detail}
	case w.failed != nil && d.Primary:
		state = schema.RewindState{Phase: schema.RewindStuck, Text: "the undo has failed, and is repeated: " + w.failed.Error()}
	default:
		state = schema.RewindState{Phase: schema.RewindOpen}
	}
	Publish(w.r, schema.Rewinding.Of(w.r.Res, w.r.Node), state)
	if open == nil {
		w.failed = nil
		return
	}
	canUndo := (open.Info().Ended == "" || open.Info().At.Log != d.Log) && d.Hidden
	due := time.Since(w.failedAt) >= w.cfg.Poll
	if !canUndo || !due || w.ctx.Err() != nil {
		return
	}
	if wait.TrySend(w.turn) {
		w.wg.Go(w.undo)
	}
}

var errNotPrimary = job.NotPrimary.Errorf("this node has stopped logging as the primary")

// whilePrimary returns a context that is cancelled when this node is demoted. A rollback that has waited for its source
// must not continue when the node is promoted again: another primary may have undone it, and clients may have written.
func (w *rewinder) whilePrimary(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	w.mu.Lock()
	defer w.mu.Unlock()
	ctx, w.abort = context.WithCancelCause(ctx)
	if !w.device.Primary {
		w.abort(errNotPrimary)
	}
	return ctx, w.abort
}

// finish ends a turn.
func (w *rewinder) finish() {
	w.mu.Lock()
	w.closing = false
	w.state = schema.RewindState{}
	w.device.Hidden = false
	w.mu.Unlock()
	<-w.turn
	w.r.Wake()
}

// await returns when ready is true or fails. It is called with mu held.
func (w *rewinder) await(ctx context.Context, ready func() (bool, error)) error {
	for ; ctx.Err() == nil; wait.Sleep(ctx, w.cfg.Poll/minPause/5) {
		if schema.Primary.Of(w.r.Res).Get(w.r.Tree) != w.r.Node {
			return job.NotPrimary.Errorf("%s is not the primary", w.r.Node)
		}
		w.mu.Lock()
		ok, err := ready()
		w.mu.Unlock()
		if ok || err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// begin takes the turn, and returns the engine when this node is primary. finish has to follow unless it fails.
func (w *rewinder) begin(ctx context.Context, progress func(string)) (*device.Engine, error) {
	progress("marsd waits until this node is primary and any earlier rollback has finished")
	err := w.await(ctx, func() (bool, error) {
		if !w.device.Primary {
			return false, nil
		}
		return wait.TrySend(w.turn), nil
	})
	if err != nil {
		return nil, err
	}
	eng, err := w.engine()
	if err != nil {
		w.finish()
	}
	return eng, err
}

// logBarrier appends a barrier of a rollback to the log, and waits until the disk has it.
func (w *rewinder) logBarrier(ctx context.Context, eng *device.Engine, prefix string) (token string, at logfile.Position, err error) {
	token = prefix + rand.Text()
	if at, err = eng.Mark(ctx, token); err == nil {
		err = w.drain(ctx, eng)
	}
	return token, at, err
}

// run carries out job.Rewind.
func (w *rewinder) run(ctx context.Context, args job.RewindArgs, r job.Run) (schema.RewindResult, error) {
	eng, err := w.begin(ctx, r.Progress)
	if err != nil {
		return schema.RewindResult{}, err
	}
	result, err := w.rewind(ctx, eng, r.Token, args, r.Progress)
	if kept, ok := w.keptFor(r.Token); err != nil && ok && kept.Ended == "" {
		err = fmt.Errorf("%w; the snapshot %s has the content from before this command", err, kept.Name)
	}
	w.finish()
	if err != nil || args.Measure {
		return result, err
	}
	r.Progress("the rollback is complete here, and marsd waits until members confirm it, as for a FLUSH")
	return result, job.Unconfirmed.Wrap(awaitConfirmed(ctx, eng, "the rollback"))
}

// awaitConfirmed waits until as many members have the log as the sync mode wants. what names the operation in errors.
func awaitConfirmed(ctx context.Context, eng *device.Engine, what string) error {
	done := make(chan error, 1)
	eng.Backend().Sync(func(err error) { done <- err })
	select {
	case <-ctx.Done():
		return fmt.Errorf("%s is complete on the primary, but marsd has stopped waiting for its confirmation: %w", what, context.Cause(ctx))
	case err := <-done:
		if err != nil {
			return fmt.Errorf("%s is complete on the primary, but a failover can lose it: %w", what, err)
		}
		return nil
	}
}

// checkRunning refuses a rollback that another operation excludes. The device is closed, so none begins from now on.
func (w *rewinder) checkRunning() error {
	stale := func(op exclusion.Operation) bool { // these links can lag behind this marsd
		return op.Kind == exclusion.Rewind || op.Kind == exclusion.Handover
	}
	if c := exclusion.Check(w.r.Links(), w.r.Res, exclusion.Rewind, stale); c != nil && !w.Unfinished() {
		return job.Busy.Wrap(c)
	}
	return nil
}

// rewind carries out a rollback. The caller has the turn.
func (w *rewinder) rewind(
	ctx context.Context, eng *device.Engine, request string, args job.RewindArgs, progress func(string),
) (result schema.RewindResult, err error) {
	if !args.Measure {
		progress("marsd removes the device")
		if err := w.closeDevice(ctx); err != nil {
			return result, err
		}
		if err := w.checkRunning(); err != nil {
			return result, err
		}
	}
	ctx, cancel := w.whilePrimary(ctx)
	defer cancel(nil)
	progress("marsd looks for the recovery point")
	if result, err = w.measure(ctx, eng, args.Moment, args.Force || args.Measure); err != nil || args.Measure {
		return result, err
	}
	progress("marsd compares the recovery point with the other members")
	if result, err = w.confirm(ctx, args.Moment, result, args.Force); err != nil {
		return result, err
	}
	taken, err := w.keepPresent(ctx, eng, request, args, &result)
	if err != nil {
		return result, err
	}
	if err := w.overwrite(ctx, eng, args.Moment, &result, progress); err != nil {
		return result, errors.Join(err, w.dropPresent(taken))
	}
	if _, _, err := w.logBarrier(w.ctx, eng, snapshot.EndRewind); err != nil {
		return result, job.Unconfirmed.Errorf("the end of the rollback is not confirmed, so it may be undone: %w", err)
	}
	w.r.Log.Warn("rollback is complete", "to", result.At, "bytes", result.Written)
	return result, nil
}

// overwrite begins a rollback, and writes the content of the recovery point. After an error the content is unchanged,
// or the rollback is undone.
func (w *rewinder) overwrite(ctx context.Context, eng *device.Engine, pointInTime string, result *schema.RewindResult, progress func(string)) error {
	if err := w.cfg.BeforeRewind(); err != nil {
		return err
	}
	wasOpen, prefix := w.Unfinished(), snapshot.BeginRewind
	if wasOpen {
		result.Before, prefix = "", snapshot.ContinueRewind // the present content mixes two points in time
	}
	token, at, err := w.logBarrier(ctx, eng, prefix)
	if err != nil {
		return err
	}
	if open := w.store.Rewinding(); open != nil && open.Info().Ended != "" && !wasOpen {
		_, _, err := w.logBarrier(w.ctx, eng, snapshot.EndRewind)
		return errors.Join(fmt.Errorf("nothing was changed, because the rollback could not be undone: %s", open.Info().Detail), err)
	}
	w.r.Log.Warn("rollback begins", "to", result.At, "source", result.Source, logkey.Pos, at.String())
	tell := w.teller(schema.RewindRunning, progress)
	a := newApplier(eng, w.reporter(result.Data+result.Zeroes, tell))
	q := query{PointInTime: pointInTimeOn(result.Source, pointInTime, result.At), Since: at, Token: token, Force: result.Lacking > 0}
	if result.Source == w.r.Node {
		err = a.apply(ctx, func(ctx context.Context, out io.Writer) error { return w.serve(ctx, q, out) })
	} else {
		r := receiver{to: a, query: q, source: &supplier{Controller: w.Controller, name: result.Source, report: tell, startup: w.cfg.Timeout}}
		err = r.run(ctx)
	}
	if err != nil {
		w.r.Log.Error("rollback has failed", logkey.Err, err)
		return fmt.Errorf("the rollback has failed, and is being undone: %w", err)
	}
	result.Written = a.written
	return nil
}

// usersTimeout is how long a rollback waits until marsd has noticed that the last client has gone.
const usersTimeout = time.Second

// closeDevice returns when the worker has removed the device.
func (w *rewinder) closeDevice(ctx context.Context) error {
	w.update(func(w *rewinder) {
		w.closing = true
		w.inUse = false
		w.device.Hidden = false
		w.state = schema.RewindState{Phase: schema.RewindRunning, Text: "it begins"}
	})
	begin := time.Now()
	return w.await(ctx, func() (bool, error) {
		if w.inUse && time.Since(begin) >= usersTimeout {
			return false, job.InUse.Errorf("the device is in use")
		} else if w.inUse {
			w.closing, w.inUse = true, false
			w.r.Wake()
		}
		return w.device.Hidden, nil
	})
}

// reporter returns the function that reports the progress of a rollback or an undo of total bytes; 0: it is not known.
func (w *rewinder) reporter(total int64, tell func(string)) func(compared int64) {
	var meter wording.ProgressMeter
	var last time.Time
	return func(compared int64) {
		if time.Since(last) < w.cfg.Poll {
			return
		}
		last = time.Now()
		tell(meter.Text(last, compared, total))
	}
}

// teller returns the function that shows a text to the command and in the status.
func (w *rewinder) teller(phase schema.RewindPhase, report func(string)) func(string) {
	return func(text string) {
		report(text)
		w.update(func(w *rewinder) { w.state = schema.RewindState{Phase: phase, Text: text} })
	}
}
