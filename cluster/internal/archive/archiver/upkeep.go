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

	"mars/cluster/internal/archive"
	"mars/cluster/internal/archive/store"
	"mars/cluster/internal/past/branch"
	"mars/cluster/internal/verify/verifystate"
	"mars/internal/format/schema"
	"mars/internal/format/timeline"
)

// maintain stores changed facts, scrubs, extends locks, and prunes, each when it is due. failure is the error of the step.
func (f *follower) maintain(ctx context.Context, failure error) error {
	if f.failed && !f.older(f.Pruned, time.Hour) { // a full store needs the pruning
		return nil
	}
	prune := (f.failed || f.older(f.Pruned, archive.NoteInterval(f.Policy))) && (f.Pending.ID == "" || f.failed)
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
	if now := f.cfg.Now(); lock {
		if err := a.Chain(f.Chain).Lock(ctx, cmp.Or(f.Tip.ID, f.Step.ID), f.Pending.ID, f.lockedUntil()); err != nil {
			return err
		}
		f.Locked = now
	}
	if prune {
		full := errors.Is(errors.Join(failure, err), store.ErrFull) // new writes matter more than a restore of expired ones
		_, f.pruneErr = a.Prune(ctx, archive.Pruning{Now: f.cfg.Now(), Chains: f.chains(), Live: f.Chain, AtOnce: full,
			Marks: f.presentFacts(ctx).Marks})
		f.Pruned, f.listed = f.cfg.Now(), false
	}
	return cmp.Or(err, f.save())
}

// presentFacts returns the facts that the next note has.
func (w *writer) presentFacts(ctx context.Context) archive.Facts {
	t, r := w.r.Links(), w.r.Res
	line := branch.Current(ctx, w.timeline(), t, r, w.r.Node)
	facts := archive.Facts{Policy: w.Policy, Former: w.Former, Marks: make(map[string]string),
		Discarded: slices.Clone(w.facts.Discarded), Differed: w.facts.Differed, Outdated: max(w.facts.Outdated, w.Outdated),
		Resource: cmp.Or(w.facts.Resource, int64(schema.ResourceID.Of(r).Get(t)))}
	// Another node can delete the link of a mark, but not the mark that this member keeps.
	maps.Copy(facts.Marks, w.facts.Marks)
	maps.DeleteFunc(facts.Marks, func(name, _ string) bool { return w.r.Member() && !schema.Mark.Of(r, name).Exists(t) })
	for at := range schema.Mark.Row.In(t.List(r.Dir())) {
		if m, ok := schema.Mark.Of(r, at.Key).Lookup(t); ok && timeline.CheckMarkName(at.Key) == nil {
			facts.Marks[at.Key] = m.At.String()
		}
	}
	for _, m := range line.Marks {
		facts.Marks[m.Name] = m.At.String()
	}
	for _, part := range line.Ranges() {
		if span := [2]time.Time{part.Discarded.UTC(), part.To.Time.UTC()}; !part.Discarded.IsZero() {
			facts.Discarded = append(slices.DeleteFunc(facts.Discarded, func(s [2]time.Time) bool { return s[0].Equal(span[0]) }), span)
		}
	}
	for _, s := range []state{w.Step.state, w.Tip} {
		if s.ID != "" && verifystate.CheckPast(t, r, w.r.Node, s.At) != nil {
			facts.Differed = timeline.Later(facts.Differed, s.Time.UTC())
		}
	}
	return facts
}

// storeFacts stores a note if the facts have changed. always: it shows that the writer lives.
func (w *writer) storeFacts(ctx context.Context, always bool) error {
	facts := w.presentFacts(ctx)
	now, _ := json.Marshal(facts) // they have only texts, numbers and times
	if before, _ := json.Marshal(w.facts); !always && w.noted && bytes.Equal(now, before) {
		return nil
	}
	name := archive.Name{State: w.newID(), Kind: archive.Note, Time: w.cfg.Now()}
	err := w.put(ctx, archive.NewBuilder(w.key), &name, archive.Header{Facts: &facts})
	if err == nil {
		w.facts, w.noted = facts, true
	}
	return err
}
