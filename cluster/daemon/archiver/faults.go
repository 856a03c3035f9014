package archiver

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	"mars/cluster/model/job"
	"mars/cluster/model/policy"
	"mars/internal/storage/archive"
	"mars/internal/storage/archive/store"
	"mars/internal/storage/extent"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
)

// A continuous archive reads a sample of its objects back after each interval. A backup reads one object.
const (
	scrubInterval = time.Hour
	scrubObjects  = 8
	scrubBytes    = 8 << 20 // no further object follows after so many
)

const windowHoleDifferent = "verify has found that it differs from the disks"

// scrub reads objects back from the target, if that is due.
func (w *writer) scrub(ctx context.Context, c *archive.Chain) error {
	count := 1
	if w.Policy.Keep > 0 {
		if !w.older(w.Scrubbed, scrubInterval) {
			return nil
		}
		count = scrubObjects
	}
	if err := w.cfg.Turns.take(ctx); err != nil {
		return err
	}
	defer w.cfg.Turns.release()
	w.Scrubbed = w.cfg.Now()
	for total := int64(0); count > 0 && total < scrubBytes; count-- {
		w.Scrubs++
		n, err := c.Scrub(ctx, w.Scrubs)
		total += n
		if err != nil {
			return err
		}
	}
	return nil
}

// avoidFaults makes the next objects independent of the faults that a check or this writer has found, and works out
// which recovery points can still be restored.
func (w *writer) avoidFaults(ctx context.Context, a *archive.Archive, c *archive.Chain) error {
	addErr := c.AddFaults(ctx, lists.Map(w.Findings, archive.Reported)...)
	scrubErr := w.scrub(ctx, c)
	if err := cmp.Or(addErr, scrubErr); err != nil {
		return err
	}
	faults, err := c.Faults(ctx)
	if err != nil {
		return err
	}
	w.replace(c, faults...)
	if slices.ContainsFunc(faults, func(name string) bool { return strings.HasPrefix(path.Base(name), w.Pending.ID+".") }) {
		w.setPending(image{})
	}
	if w.Tip.ID != "" {
		err := c.CheckSound(ctx, w.Tip.ID)
		if _, faulty := errors.AsType[*archive.ObjectError](err); faulty {
			w.dropTip()
		} else if err != nil {
			return err
		}
	}
	if err := c.StoreFaults(ctx, w.cfg.Now()); err != nil { // a full target has to reach its pruning
		w.r.Log.Warn("cannot store the list of faulty objects", logkey.Err, err)
	} else {
		w.Findings = nil
	}
	spans, err := a.SoundSpans(ctx)
	if err != nil {
		return err
	}
	w.Oldest, w.From = reach(spans, w.chains())
	if len(faults) > w.Faults {
		w.Gap, w.GapFound = windowHoleLostObject, w.cfg.Now()
	}
	w.Faults = len(faults)
	w.sound = new(archive.Name)
	for _, s := range lists.Filter(spans, func(s archive.Span) bool { return s.Chain.Name == w.Chain }) {
		*w.sound = s.To
	}
	return nil
}

// noteDifference makes the next image store the ranges in which the target differs from the disk. If the disk itself is
// suspect, the archive stores only logs until an image is possible again.
func (w *writer) noteDifference(ranges extent.Ranges, suspect bool) {
	if suspect {
		for _, r := range w.Again {
			ranges.Add(r)
		}
		w.Again = ranges
		w.setPending(image{})
		return
	}
	w.r.Log.Warn("uploading ranges again", logkey.Because, "a scrub has found that a backup target differs from the disk",
		logkey.Path, w.Target, "bytes", ranges.Bytes())
	w.storeAgain(ranges...)
	w.dropTip()
	w.Gap, w.Outdated = windowHoleDifferent, w.newID()
}

// change runs a function on the writer of a target, which has no store. It does nothing if the target is not known.
func (a *Archiver) change(ctx context.Context, name string, run func(*writer) error) error {
	if err := a.orders.take(ctx); err != nil {
		return err
	}
	defer a.orders.release()
	if t, set := a.file.continuous(); set && t.Target == name {
		a.unfollow()
		defer func() {
			t, _ := a.file.continuous()
			a.follow(t)
		}()
	}
	if t, known := a.file.find(func(t target) bool { return t.Target == name }); known {
		return run(&writer{Archiver: a, target: t})
	}
	return nil
}

// learn lists a target after a check, to pick up its findings. It does not wait for a long backup.
func (a *Archiver) learn(ctx context.Context, name string, file archive.OrderFile) (result job.ArchiveResult, err error) {
	limited, cancel := context.WithTimeoutCause(ctx, lagPolls*a.cfg.Poll, job.Busy.Errorf("a backup of %s runs", a.r.Res))
	defer cancel()
	err = a.change(limited, name, func(w *writer) (err error) {
		if own := lists.Filter(file.Findings, func(object string) bool { return strings.Contains(object, "/"+w.Chain+"/") }); len(own) > 0 {
			// The listing clears this problem if the last backup needs none of the faulty objects.
			w.Findings, w.Backup.Problem = archive.LimitFindings(append(own, w.Findings...)), problemFindings
			if err := w.save(); err != nil {
				return err
			}
		}
		if err = w.revisit(ctx, file.Access); err == nil && w.hasLostTip() {
			result.Lost = "the newest recovery point that " + a.r.Node + " has stored cannot be restored"
		}
		return err
	})
	return result, err
}

func (t *target) hasLostTip() bool { return t.Tip.ID == "" && t.Gap == windowHoleLostObject }

func (t *target) needsSecrets() bool {
	return store.IsS3(t.Target) || t.Key != (archive.Key{}).Fingerprint()
}

// revisit lists the target of a writer without a store, and stores the present facts there. An archive has its own access.
func (w *writer) revisit(ctx context.Context, access archive.Access) (err error) {
	if w.Policy.Keep > 0 {
		if access, err = w.accessOf(w.target); err != nil {
			return err
		}
	}
	opened, err := w.newWriter(w.target, access)
	if err != nil {
		return err
	}
	defer opened.store.Close()
	if opened.Chain != w.Chain {
		return nil // the access has another key
	}
	if _, err := opened.list(ctx); err != nil {
		if errors.Is(err, store.ErrNoArchive) || (!w.needsSecrets() && ctx.Err() == nil) {
			w.Backup.Problem = policy.TargetAway
			w.report(w.save())
		}
		return err
	}
	if err := opened.storeFacts(ctx, false); err != nil {
		w.r.Log.Warn("cannot store the restore points and the scrub results", logkey.Path, w.Target, logkey.Err, err)
	}
	opened.judgeBackup()
	w.target = opened.target
	return w.save()
}
