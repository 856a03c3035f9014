package archiver

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"mars/internal/storage/archive"
	"mars/internal/storage/archive/store"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
)

const (
	// roundTime is for how long one call of storePart begins further parts. Logs and the progress wait meanwhile.
	roundTime = 3 * time.Second
	// maxUploads is how many parts a writer builds and uploads at a time. With more, a group could be stored before any
	// part in the chain, and pruning would not find that group.
	maxUploads = archive.ChainParts
)

// storePart stores the next objects of the pending image.
func (w *writer) storePart(ctx context.Context) error {
	err := w.storeRound(ctx, func(b *archive.Builder, start int64) (int64, error) {
		end, err := w.readPart(ctx, b, start)
		if err == nil {
			err = w.saveBadBlocks(extent.Between(start, end))
		}
		if err == nil {
			err = w.digestUpTo(ctx, end)
		}
		if err := w.checkSource(w.Pending.state); err != nil {
			return end, err
		}
		return end, err
	}, w.header(w.Pending.state))
	if errors.Is(err, errUnusable) || errors.Is(err, snapshot.ErrEnded) {
		w.setPending(image{})
	}
	if w.Pending.ID == "" {
		return errors.Join(err, w.save())
	}
	return err
}

// partReader adds the blocks of the pending image from an address on, and returns the address at which the object ends.
type partReader func(b *archive.Builder, start int64) (end int64, err error)

// storeRound stores parts for some time, and then the image itself if it has reached its end. No upload outlasts it.
func (w *writer) storeRound(ctx context.Context, read partReader, h archive.Header) (err error) {
	if err := w.checkRoom(1); err != nil {
		return err
	} else if err := w.cfg.Turns.take(ctx); err != nil {
		return err
	}
	img := w.Pending
	began := time.Now()
	r := round{writer: w, turns: 1}
	defer func() {
		uploadErr := r.await(0)
		err = cmp.Or(err, uploadErr)
		if err != nil {
			w.unchanged = nil // it can be ahead of the stored parts
		}
		for range r.turns {
			w.cfg.Turns.release()
		}
		w.slow = time.Since(began) > 2*roundTime
	}()
	name := img.name(img.Kind, img.parent())
	for parts := w.parts; err == nil && time.Since(began) < roundTime; err = r.makeRoom() {
		b := archive.NewBuilder(w.key)
		end, err := read(b, parts.End())
		if err != nil {
			return err
		}
		if img.Below != "" {
			h.Outline = b.Outline()
		}
		last := end == img.Layout.Size()
		if parts.NeedsIndex(last) {
			index, err := parts.AddIndex(w.key, w.chainDir(), name)
			uploadErr := r.await(0)
			if err := cmp.Or(err, uploadErr); err != nil {
				return err
			}
			r.start(ctx, index, parts)
		}
		if last {
			return r.finish(ctx, b, name, h)
		}
		part, err := parts.AddPart(b, w.chainDir(), name, end, h)
		if err != nil {
			return err
		}
		r.start(ctx, part, parts)
	}
	return err
}

// round is one call of storeRound.
type round struct {
	*writer
	turns   int      // the turns that it holds
	running []upload // oldest first
	err     error    // of the first upload that has failed
}

// upload is an object that is being uploaded.
type upload struct {
	done  chan error
	bytes int64
	parts archive.Tiling // with this object
}

func (r *round) start(ctx context.Context, o archive.Upload, parts archive.Tiling) {
	u, until := upload{make(chan error, 1), int64(len(o.Data)), parts}, r.lockedUntil()
	r.running = append(r.running, u)
	go func() { u.done <- r.store.Put(ctx, o.Name, o.Data, until) }()
}

// await waits until at most n uploads run. A part counts as stored when all before it are.
func (r *round) await(n int) error {
	for ; len(r.running) > n; r.running = r.running[1:] {
		u := r.running[0]
		uploadErr := <-u.done
		r.err = cmp.Or(r.err, uploadErr)
		if r.err != nil {
			r.failed = true
			continue
		}
		r.objects += len(u.parts.Refs) - len(r.parts.Refs)
		r.parts = u.parts
		r.uploaded += u.bytes
	}
	return r.err
}

// makeRoom waits until the round has a turn for the next part. On a slow connection, logs wait for one part only.
func (r *round) makeRoom() error {
	if r.turns < maxUploads && (!r.slow || r.Pending.Gap != "") && r.cfg.Turns.takeSpare() {
		r.turns++
	}
	return r.await(r.turns - 1)
}

// finish stores the image itself after all its parts.
func (r *round) finish(ctx context.Context, b *archive.Builder, name archive.Name, h archive.Header) error {
	if err := r.await(0); err != nil {
		return err
	}
	img := r.Pending
	before := r.uploaded
	h.Parts = r.parts.Refs
	h.Gap = img.Gap
	h.Lost = img.Lost
	if img.Below != "" {
		h.Covers = r.Covers.With(img.ID, r.Again)
	}
	img.Volumes = h.Volumes()
	alike := img.Volumes == r.Step.Volumes && slices.Equal(img.Lost, r.Step.Lost)
	if img.Kind == archive.Backup && img.Below == r.Step.ID && alike {
		img.SameLayoutSince = cmp.Or(r.Step.SameLayoutSince, r.Step.ID)
	}
	h.SameLayoutSince = img.SameLayoutSince
	if err := r.put(ctx, b, &name, h); err != nil {
		return err
	}
	img.Bytes = r.parts.Bytes() + r.uploaded - before
	r.Covers = h.Covers
	r.Again = nil
	r.complete(img, store.Object{Name: r.chainDir() + "/" + name.String(), Size: r.uploaded - before})
	return nil
}
