package archiver

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"mars/cluster/model/policy"
	"mars/internal/storage/archive"
	"mars/internal/storage/extent"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
)

// maxCovers is how many ranges are stored again between two bases.
const maxCovers = 512

// baseCheckInterval is the least time between two checks of the base. The follower takes a step at least as often, so it
// notices a lost base within twice that time.
const baseCheckInterval = 10 * time.Second

// checkBase lists the target if the resource is being written and the base of the chain is gone. Uploads still succeed
// then, but nothing can be restored from them. The check reads one byte, which costs much less than a listing.
func (f *follower) checkBase(ctx context.Context) error {
	eng := f.r.Engine()
	if eng == nil || f.Step.ID == "" || len(f.levels) == 0 || time.Since(f.baseChecked) < baseCheckInterval {
		return nil
	}
	end := eng.Status().IngestEnd
	if end == f.baseCheckedAt {
		return nil
	}
	f.baseChecked = time.Now()
	f.baseCheckedAt = end
	err := f.store.Read(ctx, f.levels[0].Object, make([]byte, 1), 0)
	if !errors.Is(err, fs.ErrNotExist) {
		return nil // the uploads and the hourly listing report other faults
	}
	f.listed = false
	f.collected = time.Time{} // the new image does not wait for the next upload
	return f.connect(ctx)
}

// forgetLosses makes the next objects independent of those that a chain has lost. If the listed images have the size that
// this writer expects, it takes a fixed number of requests.
func (w *writer) forgetLosses(ctx context.Context, c *archive.Chain) error {
	warn := func(err error) {
		w.r.Log.Warn("uploading the content of an object again", logkey.Because, "the archive has lost it", logkey.Err, err)
	}
	if w.Policy.Keep == 0 && w.Tip.ID != "" && c.Expired(w.Tip.Time) { // another node makes the backups now
		w.dropImage(w.Day.ID)
		w.Gap, w.Backup = "", policy.Backup{}
	}
	for checked := ""; w.Step.ID != "" && w.Step.ID != checked; {
		checked = w.Step.ID
		levels, err := c.Levels(checked)
		if err != nil {
			warn(err)
			w.dropImage(checked)
			continue
		}
		losses, err := c.Losses(ctx, checked, w.plannedCovers(), bytesOf(levels) != w.Listed, w.Samples)
		addErr := c.AddFaults(ctx, losses...)
		if err := cmp.Or(err, addErr); err != nil {
			return err
		}
		if losses != nil {
			warn(losses[0])
		}
		w.levels = levels
		w.Listed = bytesOf(levels)
		w.Samples++
		w.replace(c, lists.Map(losses, func(e *archive.ObjectError) string { return e.Name })...)
	}
	if err := c.CheckState(w.Tip.ID); err != nil && w.Tip.ID != "" {
		warn(err)
		w.dropTip()
	}
	return nil
}

// plannedCovers returns the covers that the next image will have.
func (w *writer) plannedCovers() archive.Covers {
	return w.Covers.With(archive.NewID(w.Number+1), w.Again)
}

// replace makes the next image independent of some objects. It ignores those that the newest state does not need.
func (w *writer) replace(c *archive.Chain, objects ...string) {
	covers := w.plannedCovers()
	if c.Needed(w.Tip.ID, covers, objects) != nil {
		w.dropTip()
	}
	for _, n := range c.Needed(w.Step.ID, covers, objects) {
		if r := n.Range(); r.Len > 0 && n.State <= w.Day.ID {
			w.storeAgain(r)
		} else {
			w.dropImage(n.State)
		}
	}
}

// storeAgain makes the next image include some ranges in full, whether they have changed or not.
func (w *writer) storeAgain(ranges ...extent.Range) {
	again := slices.Clone(w.Again) // the saved target shares the list
	for _, r := range ranges {
		again.Add(r)
	}
	if slices.Equal(again, w.Again) {
		return
	}
	w.dropTip()
	w.Again = again
	if len(w.Covers)+len(again) > maxCovers || again.Bytes() > w.Day.Layout.Size()/2 {
		w.dropImage(w.Day.ID)
	}
}

// dropImage discards an image and those built on it. The next image builds on the last daily image, or is a base.
func (w *writer) dropImage(id string) {
	w.dropTip()
	if id <= w.Day.ID {
		w.Day = image{}
		w.Covers = nil
		w.Again = nil
	}
	w.Step = w.Day
}

// dropTip discards the newest state, so that the writer stores an image before further logs.
func (w *writer) dropTip() {
	w.Tip = state{}
	w.Cursor = cursor{}
	w.Gap = windowHoleLostObject
	w.setPending(image{})
}
