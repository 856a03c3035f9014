package archiver

import (
	"context"
	"errors"
	"time"

	"mars/internal/storage/archive"
	"mars/internal/storage/archive/store"
	"mars/internal/sys/logkey"
)

// A second archive without a recovery point is withdrawn in three steps, which marsd continues after a crash:
//
//  1. The follower abandons its image, and saves that fact with the cause. So no release continues an image that lacks
//     parts.
//  2. withdraw deletes the parts.
//  3. withdraw forgets the target. The note of the chain stays, so that the first writer can prune any parts that are
//     left.

// withdrawal is the reason why a second archive is withdrawn. The file of the targets stores these values.
type withdrawal string

const (
	firstIsBack withdrawal = "first-writer-back"
	targetShort withdrawal = "target-short" // by its free space
	targetFull  withdrawal = "target-full"  // it has refused an upload
)

// sentence returns the reason in words that follow "because".
func (w withdrawal) sentence() string {
	if w == firstIsBack {
		return "the writer of the first archive is back"
	}
	return "the backup target has too little space"
}

// dueWithdrawal returns why the archive has to end; "" if it goes on. failure is the error of the last step.
func (f *follower) dueWithdrawal(ctx context.Context, failure error) withdrawal {
	relief := f.second.relief.Load()
	wasListed := f.usage.byHost != nil
	hadImage := f.Base > 0 || len(f.Former) > 0 || f.usage.restorable
	switch {
	case relief == nil || !f.Wished || !wasListed || hadImage:
		return ""
	case relief.FirstIsBack:
		return firstIsBack
	case errors.Is(failure, store.ErrFull):
		return targetFull
	}
	demand := f.demandOnRoom()
	free, known := store.FreeSpace(ctx, f.store)
	tolerance := demand.headroom() / 2 // an archive that has just fitted does not end with the next write
	if known && demand.first > 0 && free+tolerance < relief.Reserved+demand.rest() {
		return targetShort
	}
	return ""
}

// withdrawIfDue takes the first step if the archive has to end, and reports whether it has. No upload is running.
func (f *follower) withdrawIfDue(ctx context.Context, failure error) bool {
	cause := f.dueWithdrawal(ctx, failure)
	if cause == "" {
		return false
	}
	f.setPending(image{})
	f.Withdrawal = cause
	if err := f.save(); err != nil {
		f.report(err)
		f.Withdrawal = ""
		return false
	}
	f.r.Log.Info("stopping the second archive, and deleting its incomplete first image",
		logkey.Because, cause.sentence())
	f.r.Wake()
	return true
}

// withdraw takes the other two steps. orders is held.
func (a *Archiver) withdraw() error {
	a.unfollow()
	t, _ := a.file.continuous()
	if t.Withdrawal == targetFull {
		a.second.filled.Store(true)
	}
	err := a.deleteIncomplete(t)
	if store.IsRefusal(err) && !store.IsTemporary(err) {
		a.r.Log.Warn("the backup target refuses to delete the incomplete image of the second archive", logkey.Err, err)
	} else if err != nil {
		s := t.state()
		s.Problem = "it has stopped, and cannot delete its incomplete image yet: " + err.Error()
		a.publish(a.link(), s)
		return err
	}
	return a.switchOff(t.Target)
}

func (a *Archiver) deleteIncomplete(t target) error {
	access, err := a.accessOf(t)
	if err != nil {
		return err
	}
	w, err := a.newWriter(t, access)
	if err != nil {
		return err
	}
	defer w.store.Close()
	if err := w.bind(a.ctx, w.Identities); err != nil {
		return err
	}
	listed, err := archive.Open(a.ctx, w.store, w.Dir, w.key, time.Time{})
	if err != nil {
		return err
	}
	return listed.Chain(t.Chain).DeleteIncomplete(a.ctx)
}
