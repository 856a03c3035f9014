package archiver

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"mars/cluster/daemon/pitr"
	"mars/cluster/model/member"
	"mars/cluster/model/policy"
	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

// After a scrub has checked the disk of this member, the archiver compares each backup target with that disk. So a
// target is checked like any other copy, but has no vote.

// verdict returns what the last scrub has found about this disk.
func (a *Archiver) verdict() schema.VerifyVerdict {
	return member.Read(a.r.Tree, a.r.Res, a.r.Node).OwnVerdict()
}

// startComparison compares the targets in the background, if a scrub has ended since their last comparison.
func (a *Archiver) startComparison() {
	if !wait.TrySend(a.comparing) {
		return
	}
	v := a.verdict()
	link := schema.ArchivesCompared.Of(a.r.Res, a.r.Node)
	// A target of release 0.4 waits for the next scrub, so that an upgrade reads no disk.
	due := func(t target) bool {
		return t.Verified < v.Order && (t.Digests.Image != "" || v.Order > a.verifiedAtStart)
	}
	wanted := slices.ContainsFunc(a.file.all(), due) && !verifystate.Read(a.r.Tree, a.r.Res).Active()
	if !wanted || a.r.Engine() == nil || a.ctx.Err() != nil {
		if link.Get(a.r.Tree).Running { // of an earlier marsd
			pitr.Publish(a.r, link, schema.ArchiveComparison{})
		}
		a.comparing.release()
		return
	}
	a.wg.Go(func() {
		defer a.r.Wake()
		defer a.comparing.release()
		result := schema.ArchiveComparison{Order: v.Order}
		pitr.Publish(a.r, link, schema.ArchiveComparison{Order: v.Order, Running: true})
		for _, t := range a.file.all() {
			outcome, err := a.compare(a.ctx, t.Target, v)
			a.report(err)
			if err != nil && wait.Sleep(a.ctx, maxRetry) != nil {
				return
			}
			if t.Policy.Keep > 0 {
				result.Archive = outcome
			}
		}
		if list := policy.Backups(a.r.Tree, a.r.Res, a.r.Node); list != nil {
			result.Backup = list[0].Compared
		}
		pitr.Publish(a.r, link, result)
	})
}

// listLimit is how long a comparison waits for a target.
const listLimit = 5 * time.Minute

// compare compares the newest image in a target with the disk, and lets the next image store the regions that differ.
func (a *Archiver) compare(ctx context.Context, name string, v schema.VerifyVerdict) (outcome schema.VerifyOutcome, err error) {
	t, unpin := a.pinStep(name)
	stored := t.stepDigests()
	difference, readErr := a.differenceToDisk(ctx, t, v)
	unpin()
	if readErr != nil && ctx.Err() == nil {
		a.r.Log.Info("verify: a backup target was not compared", logkey.Path, name, logkey.Err, readErr)
	}
	outcome = schema.CopySkipped
	err = a.change(ctx, name, func(w *writer) error {
		w.Verified = v.Order
		suspect := verifystate.CheckRecoveryWindow(a.r.Links(), a.r.Res, a.r.Node, t.Step.At) != nil
		if now := w.stepDigests(); readErr == nil && now.Origin == stored.Origin {
			now.digests = combine(now.Layout, now.digests, difference)
			now.Whole = true
			now.Adopted = now.Adopted || !stored.Whole
			w.Digests = now
			outcome = schema.CopyUnproven
			if ranges := difference.nonZero(); stored.Whole && ranges != nil {
				w.noteDifference(ranges, suspect)
			} else if !now.Adopted && !suspect {
				outcome = schema.CopyEqual
			}
		}
		if t.Step.ID != "" && t.Step.ID <= w.Outdated {
			outcome = schema.CopyDifferent
		}
		// marsd keeps no secrets for backups. A target that needs some gets the verdict with the next backup or check.
		var listErr error
		w.Backup.Unlisted = w.Policy.Keep == 0 && w.needsSecrets()
		if !w.Backup.Unlisted {
			limited, cancel := context.WithTimeout(ctx, listLimit)
			defer cancel()
			listErr = w.revisit(limited, archive.Access{})
		}
		if outcome != schema.CopyDifferent && ctx.Err() != nil {
			return context.Cause(ctx) // a stop says nothing about the target, so the next marsd compares it
		}
		if outcome != schema.CopyDifferent && (listErr != nil || w.hasLostTip()) {
			a.r.Log.Warn("verify: a backup target cannot be restored", logkey.Path, name, logkey.Err, cmp.Or(listErr, errors.New(windowHoleLostObject)))
			outcome = schema.CopySkipped
		}
		w.judgeBackup()
		w.Backup.Compared = outcome
		return w.save()
	})
	return outcome, err
}

// pinStep returns a target, and keeps the anchor of its newest image until unpin is called.
func (a *Archiver) pinStep(name string) (t target, unpin func()) {
	a.file.mu.Lock()
	defer a.file.mu.Unlock()
	t, _ = a.file.find(func(t target) bool { return t.Target == name })
	anchor := t.anchorName(t.Step.ID)
	a.pinned.Store(&anchor)
	return t, func() {
		a.pinned.Store(nil)
		if t.Step.ID != "" {
			a.dropAnchors(anchor)
		}
	}
}

// differenceToDisk compares the disk with what the target has stored. It reads the anchor of the newest image, which
// shares the current blocks of the disk unless they were overwritten since. It returns the XOR of their digests and the
// stored digests.
func (a *Archiver) differenceToDisk(ctx context.Context, t target, v schema.VerifyVerdict) (digests, error) {
	snap, eng := a.cfg.Store.Get(t.anchorName(t.Step.ID)), a.r.Engine()
	switch {
	case v.Outcome == schema.CopySkipped || v.Outcome == schema.CopyUnproven:
		return digests{}, errors.New("the disk was not compared with another one")
	case len(t.Step.Lost) > 0:
		return digests{}, errors.New(policy.LacksSectors)
	case snapshot.DeltaOf(snap) == 0 || eng == nil:
		return digests{}, errors.New("it has no image with a hidden snapshot")
	}
	size := t.Step.Layout.Size()
	h := newHasher(eng.Layout().Cut(size).Pad(size), t.stepDigests().digests) // without volumes that were removed since
	err := h.add(ctx, pacedReader{snap, func(bytes int, took time.Duration) error {
		if verifystate.Read(a.r.Tree, a.r.Res).Latest().Token > v.Order {
			return errors.New("the scrub was stopped or restarted")
		}
		if rate := a.cfg.ReadRate(); rate > 0 {
			return wait.Sleep(ctx, time.Duration(bytes)*time.Second/time.Duration(rate)-took)
		}
		return nil
	}}, 0, size)
	return h.digests, err
}

// pacedReader bypasses the page cache, as a scrub does.
type pacedReader struct {
	*snapshot.Snapshot
	pause func(bytes int, took time.Duration) error // follows each read
}

func (r pacedReader) ReadAt(p []byte, off int64) error {
	began := time.Now()
	read := r.ReadDirect
	if off%digestBlock != 0 {
		read = r.Snapshot.ReadAt
	}
	if err := read(p, off); err != nil {
		return err
	}
	return r.pause(len(p), time.Since(began))
}
