package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"mars/cluster/model/verifystate"
	"mars/internal/format/volume"
	"mars/internal/storage/archive"
	"mars/internal/storage/archive/store"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
)

const (
	day = 24 * time.Hour
	// A step image follows after this much time or log, so that a recovery point opens quickly.
	stepInterval = time.Hour
	stepBytes    = 1 << 30
)

// Causes of gaps, beside those of the timeline.
const (
	windowHoleFirst      = "the first image"
	windowHoleBackup     = "a backup"
	windowHoleExpired    = "the retention has dropped writes before they were stored"
	windowHoleLostObject = "the target has lost an object"
)

// anchor returns the snapshot of an image; nil if that snapshot is gone.
func (w *writer) anchor(id string) *snapshot.Snapshot {
	if snap := w.cfg.Store.Get(w.anchorName(id)); snapshot.DeltaOf(snap) != 0 {
		return snap
	}
	return nil
}

// older reports whether a time lies more than a duration back, or in the future of a clock that was set back.
func (a *Archiver) older(at time.Time, span time.Duration) bool {
	return a.cfg.Now().Sub(at).Abs() >= span
}

// begin makes an image the pending one; its anchor must exist. If the image has to be a base, begin returns the reason;
// else "".
func (w *writer) begin(next image) (full string, err error) {
	supports := func(below image) bool {
		period := snapshot.DeltaOf(w.anchor(below.ID))
		return period != 0 && period <= snapshot.DeltaOf(w.anchor(next.ID)) && leadsTo(below.Layout, next.Layout)
	}
	next.Kind = cmp.Or(next.Kind, archive.Day)
	switch {
	case next.Kind == archive.Day && !w.older(w.Day.Taken, day) && len(w.Again) == 0 && supports(w.Step):
		next.Kind, next.Below = archive.Step, w.Step.ID
	case w.Day.ID == "" && w.Base > 0:
		full = "the target has lost the last one, or an object that it needs"
	case w.Day.ID == "":
		full = "the target has no earlier one of this node and key"
	case baseDue(levelsUpTo(w.levels, w.Day.ID)):
		full = "the changes since the last full one have added up"
	case supports(w.Day):
		next.Below = w.Day.ID
	case supports(w.Step):
		next.Below = w.Step.ID
	default:
		full = "the hidden snapshot of the last one is gone"
	}
	w.Outlined = cmp.Or(w.Outlined, next.ID)
	if next.Kind != archive.Step {
		next.Onto = mergeParent(levelsUpTo(w.levels, next.Below), w.Outlined)
	}
	next.Taken = w.cfg.Now()
	w.setPending(next)
	return full, w.save()
}

func (w *writer) setPending(img image) {
	w.Pending = img
	w.parts = archive.Tiling{}
	w.unchanged = nil
}

// leadsTo reports whether each address of a layout has the same meaning in the next one, or is a hole there.
func leadsTo(l, next volume.Layout) bool {
	return l.Size() <= next.Size() && !slices.ContainsFunc(volume.Overlaps(l, next), func(o volume.Overlap) bool {
		return !o.B.Hole && (o.A.Hole || o.A.Volume != o.B.Volume)
	})
}

// removedBytes returns how much of a layout belongs to no volume.
func removedBytes(l volume.Layout) int64 {
	n := l.Size()
	for _, v := range l.Volumes() {
		n -= v.Size
	}
	return n
}

// errUnusable is wrapped by the errors after which an image cannot be completed.
var errUnusable = errors.New("the image cannot be stored")

// checkSource returns an error unless snapshots of this member have the right content of a state.
func (w *writer) checkSource(s state) error {
	eng := w.r.Engine()
	if eng == nil {
		return snapshot.ErrDetached
	}
	if err := verifystate.CheckRecoveryWindow(w.r.Links(), w.r.Res, w.r.Node, s.At); err != nil {
		return fmt.Errorf("%w: %w", errUnusable, err)
	}
	if !leadsTo(eng.Layout().Cut(s.Layout.Size()).Pad(s.Layout.Size()), s.Layout) {
		return fmt.Errorf("%w: a volume was removed meanwhile", errUnusable)
	}
	return nil
}

// complete notes that an image is stored.
func (w *writer) complete(img image, object store.Object) {
	w.completeDigests()
	w.setPending(image{})
	w.levels = append(levelsUpTo(w.levels, img.parent()), archive.Level{ID: img.ID, Bytes: img.Bytes, Object: object})
	w.Step = img
	w.Base = w.levels[0].Bytes
	w.Listed = bytesOf(w.levels)
	if img.Kind != archive.Step {
		w.Day = img
	}
	if img.Gap != "" {
		w.Tip = img.state
		w.Cursor = img.Cursor
		w.From = img.Time
		w.Oldest = cmp.Or(w.Oldest, img.Time)
	}
}

var errFull = errors.New("the object is full")

// readPart adds the blocks of the pending image from an address on, and returns the address at which the object ends.
func (w *writer) readPart(ctx context.Context, b *archive.Builder, start int64) (end int64, err error) {
	img := w.Pending
	snap := w.anchor(img.ID)
	below := w.anchor(img.Below)
	if snap == nil || (below == nil && img.Below != "") {
		return 0, fmt.Errorf("%w: its hidden snapshot was dropped, which happens when space is short", errUnusable)
	}
	return w.fillPart(ctx, b, snap, func(visit func(addr, end int64) error) error {
		inVolumes := func(addr, length int64) error {
			for piece := range img.Layout.Pieces(addr, length) {
				if piece.Hole {
					continue
				}
				if err := visit(piece.Addr, piece.Addr+piece.Len); err != nil {
					return err
				}
			}
			return nil
		}
		if below == nil {
			return inVolumes(start, img.Layout.Size()-start)
		}
		return w.withUnchanged(ctx, start, inVolumes, func(visit func(addr, length int64) error) error {
			return snapshot.ChangesBetween(ctx, below, snap, start, visit)
		})
	})
}

// withUnchanged visits the changes from an address on, and between them the ranges that the pending image stores again
// or merges.
func (w *writer) withUnchanged(ctx context.Context, at int64, visit func(addr, length int64) error,
	changes func(func(addr, length int64) error) error) error {
	if err := w.loadUnchanged(ctx); err != nil {
		return err
	}
	upTo := func(end int64) error {
		for at < end {
			r, err := w.unchanged.Next(ctx, at)
			if err != nil || r.Len == 0 || r.Off >= end {
				return err
			}
			at = min(r.End(), end)
			if err := visit(r.Off, at-r.Off); err != nil {
				return err
			}
		}
		return nil
	}
	err := changes(func(addr, length int64) error {
		if err := upTo(addr); err != nil {
			return err
		}
		at = addr + length
		return visit(addr, length)
	})
	if err != nil {
		return err
	}
	return upTo(w.Pending.Layout.Size())
}

func (w *writer) loadUnchanged(ctx context.Context) error {
	if w.unchanged != nil {
		return nil
	}
	ranges := archive.NewUnion(w.Again.Union(w.badBlocksBelow()))
	if img := w.Pending; img.Onto != "" {
		if err := w.store.Check(ctx); err != nil {
			return err
		}
		a, err := archive.Open(ctx, w.store, w.Dir, w.key, time.Time{})
		if err == nil {
			err = ranges.AddImages(ctx, a.Chain(w.Chain), img.Onto, img.Below)
		}
		if _, faulty := errors.AsType[*archive.ObjectError](err); faulty { // it can have had any block
			ranges = archive.NewUnion(extent.Ranges{{Len: img.Layout.Size()}})
		} else if err != nil {
			return err
		}
	}
	w.unchanged = ranges
	return nil
}

// content is the part of a snapshot.Snapshot that an image reads.
type content interface {
	ReadAt(p []byte, off int64) error
	Extent(off, end int64) (length int64, zero bool, err error)
}

// rangeWalk calls visit for the ranges that an image still needs, in order, up to the first error.
type rangeWalk func(visit func(addr, end int64) error) error

// fillPart adds some ranges of a content to an object, and returns the address at which the object ends.
func (w *writer) fillPart(ctx context.Context, b *archive.Builder, src content, ranges rangeWalk) (at int64, err error) {
	buf := make([]byte, archive.MaxAdd)
	err = ranges(func(addr, end int64) error {
		zeroes := false // the search for holes costs too much to repeat it within data
		for at = addr; at < end; {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if b.Full() {
				return errFull
			}
			if zeroes {
				if n, hole, err := src.Extent(at, end); err == nil && hole {
					b.AddZeroes(at, n)
					at += n
					continue
				}
			}
			p := buf[:min(int64(len(buf)), end-at)]
			err := src.ReadAt(p, at)
			if err == nil {
				b.AddBlocks(at, p)
			} else if errors.Is(err, snapshot.ErrUnreadable) {
				err = w.addReadable(ctx, b, src, extent.Range{Off: at, Len: int64(len(p))})
			}
			if err != nil {
				return err
			}
			at += int64(len(p))
			zeroes = extent.AllZero(p)
		}
		return nil
	})
	if err == errFull {
		return at, nil
	}
	return w.Pending.Layout.Size(), err
}
