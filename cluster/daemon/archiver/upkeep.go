package archiver

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"mars/cluster/model/desired"
	"mars/cluster/model/history"
	"mars/cluster/model/policy"
	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/internal/storage/archive/store"
	"mars/internal/storage/timeline"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// maintain stores changed facts, scrubs, extends locks, and prunes, each when it is due. failure is the error of the step.
func (f *follower) maintain(ctx context.Context, failure error) error {
	if f.failed && !f.older(f.Pruned, time.Hour) { // a full store needs the pruning
		return nil
	}
	prune := f.failed || (f.older(f.Pruned, archive.NoteInterval(f.Policy)) && f.Pending.ID == "")
	lock := f.Policy.Lock > 0 && f.older(f.Locked, f.lockMargin()/2)
	err := f.storeFacts(ctx, prune)
	if !prune && !lock && !f.older(f.Scrubbed, scrubInterval) {
		return err
	}
	if prune && err == nil && f.checkCurrent() {
		err = f.storeIdleTime(ctx, f.complete)
	}
	a, listErr := f.list(ctx)
	if listErr != nil {
		return listErr
	}
	if lock {
		now := f.cfg.Now()
		if err := a.Chain(f.Chain).Lock(ctx, cmp.Or(f.Tip.ID, f.Step.ID), f.Pending.ID, f.lockedUntil()); err != nil {
			return err
		}
		f.Locked = now
	}
	if prune {
		full := errors.Is(errors.Join(failure, err), store.ErrFull) // new writes matter more than a restore of expired ones
		chains := f.chains()
		if f.Name != "" || f.Wished {
			chains = append(chains, a.Abandoned(ctx, f.facts.Resource)...)
		}
		_, f.pruneErr = a.Prune(ctx, archive.Pruning{Now: f.cfg.Now(), Chains: chains, Live: f.Chain, AtOnce: full,
			RestorePoints: f.presentFacts(ctx).Marks})
		f.Pruned = f.cfg.Now()
		f.listed = false
	}
	saveErr := f.save()
	return cmp.Or(err, saveErr)
}

// presentFacts returns the facts that the next note has.
func (w *writer) presentFacts(ctx context.Context) archive.Facts {
	t, r := w.r.Links(), w.r.Res
	line := history.CurrentBranch(ctx, w.timeline(), t, r, w.r.Node)
	facts := archive.Facts{Policy: w.Policy, Former: w.Former, Marks: make(map[string]string),
		Discarded: slices.Clone(w.facts.Discarded), Differed: w.facts.Differed, Outdated: max(w.facts.Outdated, w.Outdated),
		WrongBefore: w.facts.WrongBefore, Resource: cmp.Or(w.facts.Resource, int64(schema.ResourceID.Of(r).Get(t)))}
	// Another node can delete the link of a restore point, but not the data that this member keeps for it.
	maps.Copy(facts.Marks, w.facts.Marks)
	maps.DeleteFunc(facts.Marks, func(name, _ string) bool { return w.r.Member() && !schema.Mark.Of(r, name).Exists(t) })
	for at := range schema.Mark.Row.In(t.List(r.Dir())) {
		if m, ok := schema.Mark.Of(r, at.Key).Lookup(t); ok && timeline.CheckRestorePointName(at.Key) == nil {
			facts.Marks[at.Key] = m.At.String()
		}
	}
	for _, m := range line.RestorePoints {
		facts.Marks[m.Name] = m.At.String()
	}
	for _, part := range line.Ranges() {
		if !part.Discarded.IsZero() {
			span := [2]time.Time{part.Discarded.UTC(), part.To.Time.UTC()}
			facts.Discarded = append(slices.DeleteFunc(facts.Discarded, func(s [2]time.Time) bool { return s[0].Equal(span[0]) }), span)
		}
	}
	for _, s := range []state{w.Step.state, w.Tip} {
		if s.ID != "" && verifystate.CheckRecoveryWindow(t, r, w.r.Node, s.At) != nil {
			facts.Differed = timeline.Later(facts.Differed, s.Time.UTC())
		}
	}
	if end := schema.Differed.Of(r, w.r.Node).Get(t); !end.Log.IsZero() && !facts.IsWrongAt(end) {
		facts.WrongBefore = end.String()
	}
	return facts
}

// storeFacts stores a note if the facts have changed. With always it stores one anyway, to show that the writer is
// alive.
func (w *writer) storeFacts(ctx context.Context, always bool) error {
	facts := w.presentFacts(ctx)
	var err error
	if facts.Settings, err = w.presentSettings(); err != nil {
		return err
	}
	now, _ := json.Marshal(facts) // they have only texts, numbers and times
	if before, _ := json.Marshal(w.facts); !always && w.noted && bytes.Equal(now, before) {
		return nil
	}
	return w.storeNote(ctx, facts)
}

// presentSettings returns the document that the next note has. The deletion of the resource does not empty it.
func (w *writer) presentSettings() (archive.Sealed, error) {
	t := w.r.Links()
	if !w.r.Member() || schema.Deleting.Of(w.r.Res).Exists(t) || !schema.Size.Of(w.r.Res).Exists(t) {
		return w.facts.Settings, nil
	}
	return w.key.Seal(desired.Document(t, w.r.Res), w.facts.Settings)
}

// endLimit is how long the end of an archive waits for its last note.
const endLimit = 3 * time.Second

// storeEnd notes that the resource was deleted, or that no member archives it there any more. The follower has ended.
func (f *follower) storeEnd() error {
	facts := f.facts
	t := f.r.Tree
	r := f.r.Res
	others := lists.Filter(symlinktree.Members(t, r), func(m string) bool { return m != f.r.Node })
	switch {
	case !f.noted:
		return nil
	case f.ending.Load() && f.deleted.Load():
		facts.End = archive.Deleted
	case !f.r.Member() || policy.Continues(t, r, policy.Archive, schema.EndedSetting{Target: f.Target}, others...):
		return nil
	default:
		facts.End = archive.SwitchedOff
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(f.ctx), endLimit) // the worker of a deleted resource ends at once
	defer cancel()
	if err := f.openStore(); err != nil {
		return err
	}
	defer f.store.Close()
	if err := f.bind(ctx, f.Identities); err != nil {
		return err
	}
	return f.storeNote(ctx, facts)
}

func (w *writer) storeNote(ctx context.Context, facts archive.Facts) error {
	name := archive.Name{State: w.newID(), Kind: archive.Note, Time: w.cfg.Now()}
	err := w.put(ctx, archive.NewBuilder(w.key), &name, archive.Header{Facts: &facts})
	if err == nil {
		w.facts, w.noted = facts, true
	}
	return err
}
