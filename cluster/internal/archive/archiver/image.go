package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"mars/cluster/internal/archive"
	"mars/cluster/internal/verify/verifystate"
	"mars/device"
	"mars/internal/format/extent"
	"mars/internal/format/snapshot"
	"mars/internal/format/volume"
)

const (
	day = 24 * time.Hour
	// A step follows after so much time or log, so that a moment opens quickly.
	stepInterval = time.Hour
	stepBytes    = 1 << 30
	// A new base follows after so many days or backups, or when those have as many bytes as their base.
	maxDepth = 90
	minAbove = 64 << 20
)

// Causes of gaps, beside those of the timeline.
const (
	gapFirst      = "the first image"
	gapBackup     = "a backup"
	gapExpired    = "the retention has dropped writes before they were stored"
	gapLostObject = "the target has lost an object"
)

// anchor returns the snapshot of an image; nil if it has ended.
func (w *writer) anchor(id string) *snapshot.Snapshot {
	if snap := w.cfg.Store.Get(w.anchorName(id)); snapshot.PeriodOf(snap) != 0 {
		return snap
	}
	return nil
}

// older reports whether a time lies more than a span back, or in the future of a clock that was set back.
func (a *Archiver) older(at time.Time, span time.Duration) bool {
	return a.cfg.Now().Sub(at).Abs() >= span
}

// begin makes an image, whose anchor exists, the pending one. It returns why that is a base; "" if it is none.
func (w *writer) begin(next image) (full string, err error) {
	supports := func(below image) bool {
		period := snapshot.PeriodOf(w.anchor(below.ID))
		return period != 0 && period <= snapshot.PeriodOf(w.anchor(next.ID)) && leadsTo(below.Layout, next.Layout)
	}
	switch next.Kind = cmp.Or(next.Kind, archive.Day); {
	case next.Kind == archive.Day && !w.older(w.Day.Taken, day) && supports(w.Step):
		next.Kind, next.Below = archive.Step, w.Step.ID
	case w.Day.ID == "" && w.Base > 0:
		full = "the target has lost objects of earlier ones: run marsadm archive check"
	case w.Day.ID == "":
		full = "the target has no earlier one of this node and key"
	case w.Depth >= maxDepth || w.Above >= max(w.Base, minAbove):
		full = "the changes since the last full one have added up"
	case supports(w.Day):
		next.Below = w.Day.ID
	case supports(w.Step):
		next.Below = w.Step.ID
	default:
		full = "the hidden snapshot of the last one has ended"
	}
	next.Taken = w.cfg.Now()
	w.Pending, w.parts = next, nil
	return full, w.save()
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
	if err := verifystate.CheckPast(w.r.Links(), w.r.Res, w.r.Node, s.At); err != nil {
		return fmt.Errorf("%w: %w", errUnusable, err)
	}
	if !leadsTo(device.LayoutOf(eng).Cut(s.Layout.Size()).Pad(s.Layout.Size()), s.Layout) {
		return fmt.Errorf("%w: a volume was removed meanwhile", errUnusable)
	}
	return nil
}

// stored returns the address up to which the pending image is stored.
func (w *writer) stored() int64 {
	if len(w.parts) == 0 {
		return 0
	}
	return w.parts[len(w.parts)-1].End
}

// storePart stores the next object of the pending image.
func (w *writer) storePart(ctx context.Context) error {
	if err := w.cfg.Turns.take(ctx); err != nil {
		return err
	}
	defer w.cfg.Turns.release()
	img, b, start, before := w.Pending, archive.NewBuilder(w.key), w.stored(), w.uploaded
	end, err := w.readPart(ctx, b, start)
	if err = cmp.Or(w.checkSource(img.state), err); errors.Is(err, errUnusable) || errors.Is(err, snapshot.ErrEnded) {
		w.Pending = image{}
		return errors.Join(err, w.save())
	} else if err != nil {
		return err
	}
	name, h, last := img.name(img.Kind, img.Below), w.header(img.state), end == img.Layout.Size()
	if last {
		h.Parts, h.Gap = w.parts, img.Gap
	} else {
		name = archive.PartName(name, start, archive.PartRef{End: end})
	}
	if err := w.put(ctx, b, &name, h); err != nil {
		return err
	}
	if w.Pending.Bytes += w.uploaded - before; !last {
		w.parts = append(w.parts, archive.PartRef{End: end, Hash: name.Hash})
		return nil
	}
	w.complete(w.Pending)
	return w.save()
}

// complete notes that an image is stored.
func (w *writer) complete(img image) {
	switch w.Step, w.Pending, w.parts = img, (image{}), nil; {
	case img.Below == "":
		w.Day, w.Base, w.Above, w.Depth = img, img.Bytes, 0, 0
	case img.Kind != archive.Step:
		w.Day, w.Above, w.Depth = img, w.Above+img.Bytes, w.Depth+1
	}
	if img.Gap != "" {
		w.Tip, w.Cursor, w.From, w.Oldest = img.state, img.Cursor, img.Time, cmp.Or(w.Oldest, img.Time)
	}
}

var errFull = errors.New("the object is full")

// readPart adds the blocks of the pending image from an address on, and returns the address at which the object ends.
func (w *writer) readPart(ctx context.Context, b *archive.Builder, start int64) (end int64, err error) {
	img, snap, below := w.Pending, w.anchor(w.Pending.ID), w.anchor(w.Pending.Below)
	if snap == nil || below == nil && img.Below != "" {
		return 0, fmt.Errorf("%w: its hidden snapshot has ended, as snapshots do when space is short", errUnusable)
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
		return snapshot.ChangesBetween(ctx, below, snap, start, inVolumes)
	})
}

// content is the part of a snapshot.Snapshot that an image reads.
type content interface {
	ReadAt(p []byte, off int64) error
	Extent(off, end int64) (length int64, zero bool, err error)
}

// rangeWalk calls visit for the ranges that an image still needs, in order, up to the first error.
type rangeWalk func(visit func(addr, end int64) error) error

// fillPart is readPart for some ranges of a content.
func (w *writer) fillPart(ctx context.Context, b *archive.Builder, src content, ranges rangeWalk) (at int64, err error) {
	if len(w.parts) == 0 {
		if err := w.checkImageRoom(ctx, src, ranges); err != nil {
			return 0, err
		}
	}
	buf := make([]byte, archive.MaxAdd)
	err = ranges(func(addr, end int64) error {
		zeroes := false // the search for holes costs too much to repeat it within data
		for at = addr; at < end; {
			if b.Full() || ctx.Err() != nil {
				return cmp.Or(context.Cause(ctx), errFull)
			}
			if zeroes {
				if n, hole, err := src.Extent(at, end); err == nil && hole {
					b.AddZeroes(at, n)
					at += n
					continue
				}
			}
			p := buf[:min(int64(len(buf)), end-at)]
			if err := src.ReadAt(p, at); err != nil {
				return err
			}
			b.AddBlocks(at, p)
			at, zeroes = at+int64(len(p)), extent.AllZero(p)
		}
		return nil
	})
	if err == errFull {
		return at, nil
	}
	return w.Pending.Layout.Size(), err
}
