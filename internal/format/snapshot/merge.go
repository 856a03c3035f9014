package snapshot

import (
	"errors"
	"slices"
)

// mergeRegions is how many regions one step of a merge examines at most. Writeback waits for a step.
const mergeRegions = 4096

// startMerging merges the periods of deleted snapshots in the background, unless that runs already. change is held.
func (s *Store) startMerging() {
	if s.merging || s.closed || MissingDir(s) != nil || Transfers(s) || s.unowned() < 0 {
		return
	}
	s.merging = true
	s.merges.Go(func() {
		for s.mergeStep() {
		}
	})
}

// unowned returns the index of the oldest period without a snapshot, -1 if there is none. It is not 0, because the
// oldest period is removed with its snapshot.
func (s *Store) unowned() int {
	owned := make(map[*period]bool, len(s.periods))
	for _, snap := range s.all() {
		owned[snap.period] = true
	}
	return slices.IndexFunc(s.periods, func(p *period) bool { return !owned[p] })
}

// mergeStep copies some blocks of a period without a snapshot to its predecessor, and removes the period after the last
// ones. It reports whether there can be more to do. A merge that was interrupted begins again, and skips what it has
// copied.
func (s *Store) mergeStep() bool {
	s.change.Lock()
	defer s.change.Unlock()
	i := s.unowned()
	if s.merging = i > 0 && !s.closed && !Transfers(s); !s.merging {
		return false
	}
	from, to := s.periods[i], s.periods[i-1]
	if from.mergedInto != to {
		from.mergedInto, from.merged = to, 0
	}
	if s.merging = s.prepareRoom(from, to); !s.merging {
		return false // MakeRoom tries again
	}
	start := from.merged
	err := s.copyStep(from, to)
	if err == nil && from.shrinks {
		from.freeMerged(start)
	}
	switch {
	case err == errPeriodEnded:
		return true
	case err == errNoRoom:
		from.merged, s.merging = start, false
		return false // MakeRoom tries again
	case err != nil:
		older := slices.DeleteFunc(s.live(), func(snap *Snapshot) bool { return snap.period.ID > from.ID })
		err = s.end(older, causeOf(err), err.Error())
	case from.merged >= to.Size:
		s.view.Lock()
		s.periods = slices.DeleteFunc(slices.Clone(s.periods), func(p *period) bool { return p == from })
		s.view.Unlock()
		err = s.store(from.file)
	}
	if err != nil {
		s.cfg.Log.Error("cannot store the list of snapshots", "error", err)
	}
	return true
}

// prepareRoom reports whether the next step of a merge fits without ending a snapshot. If a copy of the whole period
// does not fit, the period shrinks from now on, in short steps.
func (s *Store) prepareRoom(from, to *period) bool {
	if !from.shrinks {
		if s.cfg.Room(s.dir(to), from.file.bytes()) == nil {
			return true
		}
		if from.Dir != to.Dir || !from.file.canFreeSlots() {
			return false
		}
		from.shrinks, from.merged = true, 0
	}
	return s.cfg.Protected() || s.cfg.Room(s.dir(to), min(2*regionSize, from.file.bytes())) == nil
}

// freeMerged frees the slots of the merged blocks from an offset on. All readers find these blocks in an older period.
func (p *period) freeMerged(start int64) {
	var all [regionBlocks]place
	for blocks := range regionSpans(start, p.merged) {
		places := all[:blocks.n]
		if clear(places); p.file.locate(blocks.first, places) != nil {
			continue // the removal of the file frees them
		}
		for _, run := range runs(places) {
			if run[0].slot >= slotFirst {
				p.file.freeSlots(run[0].slot, len(run))
			}
		}
	}
}

// copyStep copies the next blocks that from has and to lacks, durably.
func (s *Store) copyStep(from, to *period) error {
	m, limit := merger{batch: s.newBatch(to), from: from}, int64(batchUpdates)
	if from.shrinks {
		limit = regionBlocks
	}
	end := min(from.merged+mergeRegions*regionSize, to.Size)
	for blocks := range regionSpans(from.merged, end) {
		if m.copied >= limit {
			end = blocks.first * blockSize
			break
		}
		if flags, err := from.file.flags(blocks.first); err == nil && flags == 0 {
			continue
		}
		if err := m.copy(blocks); err != nil {
			return err
		}
	}
	from.merged = end
	return m.finish()
}

// merger is one call of copyStep.
type merger struct {
	*batch
	from   *period
	copied int64 // blocks
}

// copy adds those blocks of one region to the batch that only the merged period has.
func (m *merger) copy(blocks span) error {
	from, to, places := m.from, m.to, make([]place, blocks.n)
	if err := (chain{to.file, from.file}).locate(blocks.first, places); err != nil {
		return m.copyAroundDamage(blocks, err)
	}
	for i, run := range runs(places) {
		var err error
		switch part := (span{blocks.first + int64(i), int64(len(run))}); {
		case run[0].file != from.file:
		case run[0].slot == slotZero && part.n == regionBlocks:
			err = m.addZeroRegion(part.first)
		case run[0].slot == slotUnreadable:
			m.addUnreadable(part)
		default:
			var unread error
			err = m.add(part, func(p []byte) error { unread = readSaved(p, part.first, run); return unread })
			if m.copied += part.n; unread != nil {
				err = m.copyAroundDamage(part, unread)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// copyAroundDamage is copy after a read has failed with err. A wrong checksum makes only its own block unreadable.
func (m *merger) copyAroundDamage(blocks span, err error) error {
	if _, damaged := errors.AsType[damagedError](err); !damaged {
		return err
	}
	if blocks.n == 1 {
		m.store.past.noteDamage(err)
		m.addUnreadable(blocks)
		return nil
	}
	half := blocks.n / 2
	if err := m.copy(span{blocks.first, half}); err != nil {
		return err
	}
	return m.copy(span{blocks.first + half, blocks.n - half})
}
