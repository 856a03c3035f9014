package snapshot

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"math"
	"syscall"

	"mars/internal/format/timeline"
)

// largeRange is the length of a range, in bytes, from which on Save checks the space for all of it before it copies any.
// Only TRIM and WRITE_ZEROES are so long. Writeback would otherwise wait for a copy that cannot fit.
const largeRange = 1 << 30

// prefetchBlocks is how many blocks Save requests from the disk before it reads the first one.
const prefetchBlocks = 2048

// maxUnreadable is how many unreadable blocks one Save accepts. With more, the disk has failed as a whole.
const maxUnreadable = 64

// Save keeps the present content of ranges of the disk (offset and length in bytes, in order) for the snapshots. They
// may be overwritten after it has returned nil. If it cannot keep the content, it ends all snapshots. It fails only if
// ctx ends, or if that end cannot be stored.
func (s *Store) Save(ctx context.Context, ranges iter.Seq2[int64, int64]) error {
	defer s.hurry()()
	if MissingDir(s) != nil {
		if isEmpty(ranges) {
			return nil
		}
		if err := s.awaitMount(ctx); err != nil {
			return err
		}
	}
	return s.withRoom(ctx, func() error { return s.save(ctx, ranges) })
}

// save is one attempt of Save. change is held.
func (s *Store) save(ctx context.Context, ranges iter.Seq2[int64, int64]) error {
	owned := s.live()
	if len(owned) == 0 {
		return s.storeIfStale()
	}
	to := owned[len(owned)-1].period
	w := saver{batch: s.newBatch(to), disk: s.disk, newer: s.chainFrom(to), floor: math.MaxInt64}
	for _, snap := range owned {
		w.floor = min(w.floor, snap.released)
	}
	err := w.save(ctx, ranges)
	if err == nil {
		err = w.finish() // also if ctx has ended: the next call relies on what the map shows
	}
	if err == errNoRoom {
		return err
	}
	if err != nil {
		return s.end(s.live(), causeOf(err), err.Error())
	}
	for _, off := range w.unreadable {
		err = cmp.Or(err, s.endUnrestorable(off, blockSize))
	}
	return errors.Join(err, context.Cause(ctx), s.storeIfStale())
}

// SaveUnlogged is Save for a write in emergency mode. Its client waits meanwhile, and the file system of the logs is
// full. So only a past in a directory of its own stays, with a gap. Otherwise all snapshots end.
func (p *Past) SaveUnlogged(ctx context.Context, ranges iter.Seq2[int64, int64]) error {
	const why = "emergency mode writes to the disk directly"
	s := p.s
	defer s.hurry()()
	if !p.On() || s.cfg.DataDir == "" {
		return s.EndAll(ByEmergency, why)
	}
	s.change.Lock()
	err := cmp.Or(p.loseUndo(ByEmergency, why), p.interrupt(timeline.GapEmergency))
	s.change.Unlock()
	if err != nil {
		return err
	}
	return s.Save(ctx, ranges)
}

func isEmpty(ranges iter.Seq2[int64, int64]) bool {
	for range ranges {
		return false
	}
	return true
}

// causeOf returns the cause with which an error of a file ends snapshots.
func causeOf(err error) Cause {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return BySpace
	}
	return ByFileError
}

// saver is one call of Save.
type saver struct {
	*batch
	disk  Disk
	newer chain // from the period of the batch on; a block that one of them has is saved already
	floor int64 // no snapshot needs anything before this offset

	region  int64 // first block of the region that wanted describes
	wanted  [regionBlocks]bool
	any     bool // wanted has a block
	places  [regionBlocks]place
	missing []span // to be copied
	pending int64  // blocks in missing

	unreadable []int64 // offsets of blocks
}

// save adds the blocks of ranges to the batch. It stops early if ctx ends.
func (w *saver) save(ctx context.Context, ranges iter.Seq2[int64, int64]) error {
	for off, length := range ranges {
		off, end := max(off, w.floor), min(off+length, w.to.Size)
		if end-off >= largeRange {
			if err := w.makeRoomForRange(off, end); err != nil {
				return err
			}
		}
		for blocks := range regionSpans(off, end) {
			if region := blocks.first - blocks.first%regionBlocks; region != w.region {
				if err := w.finishRegion(); err != nil || ctx.Err() != nil {
					return err
				}
				w.region = region
			}
			for i := range blocks.n {
				w.wanted[blocks.first-w.region+i] = true
			}
			w.any = true
		}
	}
	if err := w.finishRegion(); err != nil {
		return err
	}
	return w.copyMissing()
}

// makeRoomForRange makes room for the blocks of a range that are neither saved nor holes.
func (w *saver) makeRoomForRange(off, end int64) error {
	var need int64
	for blocks := range regionSpans(off, end) {
		if w.isHole(blocks) {
			continue
		}
		places := w.places[:blocks.n]
		clear(places)
		if err := w.newer.locate(blocks.first, places); err != nil {
			return err
		}
		for _, at := range places {
			if at.file == nil {
				need += blockSize
			}
		}
	}
	return w.store.makeRoomFor(w.to, need)
}

func (w *saver) isHole(blocks span) bool {
	off, end := blocks.first*blockSize, min((blocks.first+blocks.n)*blockSize, w.to.Size)
	n, hole := w.disk.Extent(off, end)
	return hole && n == end-off
}

// finishRegion notes which wanted blocks of the region are not saved yet.
func (w *saver) finishRegion() error {
	if !w.any {
		return nil
	}
	defer func() { w.wanted, w.any = [regionBlocks]bool{}, false }()
	from, to := 0, regionBlocks
	for !w.wanted[from] {
		from++
	}
	for !w.wanted[to-1] {
		to--
	}
	clear(w.places[from:to])
	if err := w.newer.locate(w.region+int64(from), w.places[from:to]); err != nil {
		return err
	}
	lacks := func(i int) bool { return i < to && w.wanted[i] && w.places[i].file == nil }
	for i := from; i < to; i++ {
		if !lacks(i) {
			continue
		}
		blocks := span{w.region + int64(i), 1}
		for ; lacks(i + 1); i++ {
			blocks.n++
		}
		if blocks.n == regionBlocks && w.isHole(blocks) {
			return w.addZeroRegion(w.region)
		}
		w.disk.Prefetch(blocks.first*blockSize, blocks.n*blockSize)
		w.missing, w.pending = append(w.missing, blocks), w.pending+blocks.n
	}
	if w.pending < prefetchBlocks {
		return nil
	}
	return w.copyMissing()
}

// copyMissing adds the noted blocks to the batch.
func (w *saver) copyMissing() error {
	for _, blocks := range w.missing {
		if err := w.copy(blocks); err != nil {
			return err
		}
	}
	w.missing, w.pending = w.missing[:0], 0
	return nil
}

// copy adds blocks to the batch. A block that the disk cannot read gives errors in the snapshots, which stay: the write
// that follows often repairs the disk.
func (w *saver) copy(blocks span) error {
	err := w.add(blocks, func(p []byte) error { return readDisk(w.disk.ReadAt, p, blocks.first*blockSize, w.to.Size) })
	switch half := blocks.n / 2; {
	case !errors.Is(err, ErrUnreadable) || len(w.unreadable) == maxUnreadable:
		return err
	case half > 0:
		if err := w.copy(span{blocks.first, half}); err != nil {
			return err
		}
		return w.copy(span{blocks.first + half, blocks.n - half})
	}
	w.store.cfg.Log.Warn("a block of the snapshots is lost", "offset", blocks.first*blockSize, "error", err)
	w.unreadable = append(w.unreadable, blocks.first*blockSize)
	w.addUnreadable(blocks)
	return nil
}
