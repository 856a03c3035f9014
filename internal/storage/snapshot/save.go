package snapshot

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"math"
	"syscall"

	"mars/internal/storage/timeline"
)

// prefetchBlocks is how many blocks Save requests from the disk before it reads the first one.
const prefetchBlocks = 2048

// maxUnreadable is how many unreadable blocks one step of Save accepts. With more, the disk has failed as a whole.
const maxUnreadable = 64

// Save keeps the present content of ranges of the disk (offset and length in bytes, in order) for the snapshots. They
// may be overwritten after it has returned nil. If it cannot keep the content, it drops all snapshots. It fails only if
// ctx ends, with ErrDiskAway, or if it cannot record that they were dropped.
func (s *Store) Save(ctx context.Context, ranges iter.Seq2[int64, int64]) error {
	return s.saveInSteps(ctx, ranges, saveProgress{})
}

// saveInSteps continues a Save from the state done.
func (s *Store) saveInSteps(ctx context.Context, ranges iter.Seq2[int64, int64], done saveProgress) error {
	defer s.hurry()()
	if MissingDir(s) != nil {
		if isEmpty(ranges) {
			return nil
		}
		if err := s.awaitMount(ctx); err != nil {
			return err
		}
	}
	for {
		if err := s.withRoom(ctx, func() error { return s.save(ctx, ranges, &done) }); err != errStepEnded {
			return err
		}
		done.steps++
		if done.steps%noticeSteps == 0 {
			s.cfg.Log.Warn("writeback waits while old data is read for the snapshots, as in the first TRIM of a block device; "+
				"wait, or delete the snapshots and switch the retention off", "read_bytes", done.steps*stepBlocks*blockSize, "offset", done.at)
		}
	}
}

// A long Save works in steps. Between them, snapshots can be opened and deleted.
const (
	stepBlocks  = 32 << 10 // read from the disk
	noticeSteps = 128      // between two warnings
)

var errStepEnded = errors.New("the save has further steps")

// saveProgress says that a delta, or a newer one, has the ranges of a Save up to an offset.
type saveProgress struct {
	to        *delta
	at, steps int64
	forSync   bool // see batch
}

// save is one step of Save. change is held.
func (s *Store) save(ctx context.Context, ranges iter.Seq2[int64, int64], done *saveProgress) error {
	owned := s.live()
	if len(owned) == 0 && isEmpty(ranges) {
		return s.storeIfStale()
	}
	if len(owned) == 0 {
		return s.beforeUnsavedWrite()
	}
	to := owned[len(owned)-1].delta
	w := saver{batch: s.newBatch(to), disk: s.disk, newer: s.chainFrom(to), floor: math.MaxInt64}
	w.forSync = done.forSync
	for _, snap := range owned {
		w.floor = min(w.floor, snap.released)
	}
	if done.to == to {
		w.floor = max(w.floor, done.at)
	}
	err := w.save(ctx, ranges)
	more := err == errStepEnded
	var away error
	if errors.Is(err, ErrDiskAway) {
		away, err = err, nil
	}
	if err == nil || more {
		err = w.finish() // also if ctx has ended: the next call relies on what the map shows
	}
	if err == errNoRoom || err == ErrSyncPaused {
		return err
	}
	if err != nil {
		return s.end(s.live(), causeOf(err), err.Error())
	}
	for _, off := range w.unreadable {
		endErr := s.endUnrestorable(off, blockSize)
		err = cmp.Or(err, endErr)
	}
	if err = errors.Join(err, away, context.Cause(ctx), s.storeIfStale()); err != nil || !more {
		return err
	}
	done.to, done.at = to, w.copiedEnd*blockSize
	return errStepEnded
}

// SaveUnlogged saves the old data before a write in emergency mode. Its client waits meanwhile, and the file system of
// the logs is full. So only a recovery window in a directory of its own stays, with a gap. Otherwise all snapshots are
// dropped.
func (p *RecoveryWindow) SaveUnlogged(ctx context.Context, ranges iter.Seq2[int64, int64]) error {
	const why = "emergency mode writes to the disk directly"
	s := p.s
	defer s.hurry()()
	if !p.On() || s.cfg.DataDir == "" {
		return s.EndAll(ByEmergency, why)
	}
	s.change.Lock()
	undoErr := p.loseUndo(ByEmergency, why)
	interruptErr := p.interrupt(timeline.HoleEmergency)
	s.change.Unlock()
	if err := cmp.Or(undoErr, interruptErr); err != nil {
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

// causeOf returns the cause with which an error of a file drops snapshots.
func causeOf(err error) Cause {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return BySpace
	}
	return ByFileError
}

// saver is one step of Save.
type saver struct {
	*batch
	disk  Disk
	newer chain // from the delta of the batch on; a block that one of them has is saved already
	floor int64 // no snapshot needs anything before this offset

	known   span // the disk has one state there
	hole    bool
	missing []span // to be copied
	pending int64  // blocks in missing

	copied     int64   // blocks
	copiedEnd  int64   // the block after the last one
	unreadable []int64 // offsets of blocks
}

// save adds the blocks of ranges to the batch. It stops early if ctx ends.
func (w *saver) save(ctx context.Context, ranges iter.Seq2[int64, int64]) error {
	var wanted span // joins neighbours, which can share a block
	for off, length := range ranges {
		switch blocks := spanOf(max(off, w.floor), min(off+length, w.to.Size)); {
		case blocks.n == 0:
		case wanted.first <= blocks.first && blocks.first <= wanted.end():
			wanted.n = max(wanted.end(), blocks.end()) - wanted.first
		default:
			if err := w.saveUnsaved(ctx, wanted); err != nil || ctx.Err() != nil {
				return err
			}
			wanted = blocks
		}
	}
	if err := w.saveUnsaved(ctx, wanted); err != nil || ctx.Err() != nil {
		return err
	}
	return w.copyMissing()
}

// saveUnsaved saves those of the blocks that no delta has yet.
func (w *saver) saveUnsaved(ctx context.Context, blocks span) error {
	for blocks.n > 0 && ctx.Err() == nil {
		n, has, err := w.newer.stretch(blocks)
		for part := blocks.cut(n); has == absent && part.n > 0 && err == nil && ctx.Err() == nil; {
			err = w.saveStart(&part)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// saveStart cuts off a hole of any length, or data of one region, and saves it.
func (w *saver) saveStart(blocks *span) error {
	n, hole := w.onDisk(*blocks)
	if hole {
		return w.addEmpty(blocks.cut(n), slotZero)
	}
	part := blocks.cut(min(n, blocks.inRegion().n))
	w.disk.Prefetch(part.first*blockSize, part.n*blockSize)
	w.missing = append(w.missing, part)
	w.pending += part.n
	if w.pending < prefetchBlocks {
		return nil
	}
	w.copied += w.pending
	w.copiedEnd = part.end()
	if err := w.copyMissing(); err != nil || w.copied < stepBlocks {
		return err
	}
	return errStepEnded
}

// onDisk returns whether the first of the blocks is known to be a hole, and for how many blocks that stays so.
func (w *saver) onDisk(blocks span) (n int64, hole bool) {
	if blocks.first < w.known.first || blocks.first >= w.known.end() {
		off := blocks.first * blockSize
		length, hole := w.disk.Extent(off, w.to.Size) // a file system seeks the end of the data in any case
		w.hole = hole && length >= blockSize
		if !w.hole {
			length = roundUp(length)
		}
		w.known = span{blocks.first, max(1, length/blockSize)}
	}
	return min(blocks.n, w.known.end()-blocks.first), w.hole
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
	err := w.add(blocks, func(p []byte) error { return w.read(p, blocks) })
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
	return w.addEmpty(blocks, slotUnreadable)
}

// read reads blocks from the disk. It tries a single block twice, because its failure is final: a disk that has
// returned just after the first attempt passes for a healthy one with a bad sector.
func (w *saver) read(p []byte, blocks span) error {
	attempt := func() error { return readDisk(w.disk.ReadAt, p, blocks.first*blockSize, w.to.Size) }
	err := attempt()
	if blocks.n == 1 && errors.Is(err, ErrUnreadable) {
		return attempt()
	}
	return err
}
