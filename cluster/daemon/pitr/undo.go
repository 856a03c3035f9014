package pitr

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"mars/cluster/model/job"
	"mars/cluster/model/member"
	"mars/cluster/model/verifystate"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// keepPresent takes a snapshot before a rollback to a snapshot, unless the recovery window of this node has the current
// content. The window of another member does not count: that member can lag, and never get the content. keepPresent
// returns the name of the new snapshot.
func (w *rewinder) keepPresent(
	ctx context.Context, eng *device.Engine, request string, args job.RewindArgs, result *schema.RewindResult,
) (taken string, err error) {
	if kept, ok := w.keptFor(request); ok { // by an earlier marsd, which may have changed the content
		result.Before = ""
		if kept.Ended == "" {
			result.Undo = kept.Name
			return "", nil
		}
		return "", withoutUndo(args, result, errors.New(kept.Detail))
	}
	s := w.r.Links()
	members := symlinktree.Members(s, w.r.Res)
	keeps := w.store.Timeline().Growing()
	if _, ofSnapshot := schema.ParseSnapshotPointInTime(args.Moment); !ofSnapshot || w.Unfinished() || keeps {
		return "", nil
	}
	spec := snapshot.Spec{Token: undoPrefix + request}
	hasName := func(m string) bool { return schema.Snapshot.Of(w.r.Res, m, spec.Name).Exists(s) }
	for n := 1; spec.Name == "" || w.cfg.Store.Get(spec.Name) != nil || slices.ContainsFunc(members, hasName); n++ {
		spec.Name = fmt.Sprint("before-rewind-", n)
	}
	if err := w.takeSnapshot(ctx, eng, spec); err != nil {
		return "", withoutUndo(args, result, err)
	}
	result.Undo = spec.Name
	return spec.Name, nil
}

// withoutUndo refuses a rollback whose former content is not kept, unless it is forced.
func withoutUndo(args job.RewindArgs, result *schema.RewindResult, why error) error {
	if !args.Force {
		return job.NeedsForce.Errorf("the present content cannot be kept, so nothing could undo the rollback (--force accepts that): %w", why)
	}
	result.Before, result.Risk = "", "the former content is not kept: "+why.Error()
	return nil
}

// undoPrefix and the token of a request are the token of the snapshot of keepPresent.
const undoPrefix = "undo-"

// keptFor returns the snapshot that keepPresent has taken for a request.
func (w *rewinder) keptFor(request string) (snapshot.Info, bool) {
	for _, info := range w.cfg.Store.List() {
		if info.Token == undoPrefix+request {
			return info, true
		}
	}
	return snapshot.Info{}, false
}

// dropPresent deletes the new snapshot of keepPresent after a failure. It stays if the next marsd continues the request,
// or if nothing else can undo the writes.
func (w *rewinder) dropPresent(name string) error {
	open := w.store.Rewinding()
	if name == "" || w.cfg.Ends() {
		return nil
	}
	if open != nil && open.Info().Ended != "" {
		return nil
	}
	return w.cfg.Store.Delete(name)
}

// undo writes the content from before an unfinished rollback, if this node has that. The caller has taken the turn.
func (w *rewinder) undo() {
	defer w.finish()
	err := w.writeUndo()
	if err != nil && w.ctx.Err() == nil {
		w.r.Log.Error("cannot undo the rollback", logkey.Err, err)
	}
	w.update(func(w *rewinder) {
		w.failed = err
		if err != nil {
			w.failedAt = time.Now()
			time.AfterFunc(w.cfg.Poll, w.r.Wake)
		}
	})
}

func (w *rewinder) writeUndo() error {
	eng, err := w.engine()
	if err == nil {
		err = w.drain(w.ctx, eng)
	}
	if err != nil || w.store.Rewinding() == nil { // the log had its end
		return err
	}
	wrong := w.checkUndo(eng)
	if open := w.store.Rewinding(); wrong != nil && open != nil && open.Info().At.Log == eng.Status().Applied.Log {
		return wrong // this log has its barrier
	}
	// Each log gets a barrier, even without an undo: a member that joins learns of the rollback from the log in which
	// it starts.
	if _, _, err := w.logBarrier(w.ctx, eng, snapshot.ContinueRewind); err != nil {
		return err
	}
	before := w.store.Rewinding()
	if before == nil || before.Info().Ended != "" || wrong != nil {
		return wrong
	}
	w.r.Log.Warn("undoing a rollback", logkey.Because, "it was interrupted")
	w.update(func(w *rewinder) { w.state = schema.RewindState{Phase: schema.RewindUndoing, Text: "it begins"} })
	a := newApplier(eng, w.reporter(0, w.teller(schema.RewindUndoing, func(string) {})))
	ctx, cancel := w.whilePrimary(w.ctx)
	defer cancel(nil)
	const force = true // a block that was lost before the rollback must not keep the device unavailable
	leftOut, err := w.leftOut(ctx, before, force)
	if err != nil {
		return err
	}
	w.noteIncompleteUndo(leftOut)
	send := func(ctx context.Context, out io.Writer) error {
		return w.send(ctx, before, eng.Layout(), leftOut, out)
	}
	if err := a.apply(ctx, send); err != nil {
		return err
	}
	_, _, err = w.logBarrier(w.ctx, eng, snapshot.EndRewind)
	return err
}

// checkUndo returns an error if the undo would spread ranges in which a scrub has found this copy different.
func (w *rewinder) checkUndo(eng *device.Engine) error {
	s, before := w.r.Links(), w.store.Rewinding()
	state := member.Read(s, w.r.Res, w.r.Node)
	verdict := state.Verdict()
	if before == nil || before.Info().Ended != "" || !state.Has(member.WrongContent) {
		return nil
	}
	return changes(w.ctx, before, eng.Layout(), 0, func(f frame) error {
		if verifystate.Touches(verdict.Defect, extent.Range{Off: f.Off, Len: f.Len}) {
			return fmt.Errorf("it would write content of %s that a scrub has found different", w.r.Node)
		}
		return nil
	})
}

// keepContent declares an unfinished rollback complete, and leaves the content as it is. Without force it does so only
// for the unfinished rollbacks of other members.
func (w *rewinder) keepContent(ctx context.Context, force bool, progress func(string)) error {
	eng, err := w.begin(ctx, progress)
	if err != nil {
		return err
	}
	defer w.finish()
	if !force && w.Unfinished() {
		return job.NeedsForce.Errorf("the device mixes two points in time; --force keeps that content")
	}
	_, _, err = w.logBarrier(ctx, eng, snapshot.EndRewind)
	return err
}
