package snapshot

import "slices"

// mergeRegions is how many regions one step of a merge examines at most. Writeback waits for a step.
const mergeRegions = 4096

// startMerging merges the periods of deleted snapshots in the background, unless that runs already. change is held.
func (s *Store) startMerging() {
	if s.merging || s.closed || s.unowned() < 0 {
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
	if s.merging = i > 0 && !s.closed; !s.merging {
		return false
	}
	from, to := s.periods[i], s.periods[i-1]
	if from.mergedInto != to {
		from.mergedInto, from.merged = to, 0
	}
	err := s.copyStep(from, to)
	switch {
	case err == errPeriodEnded:
		return true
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

// copyStep copies the next blocks that from has and to lacks, durably.
func (s *Store) copyStep(from, to *period) error {
	b := s.newBatch(to)
	end, copied := min(from.merged+mergeRegions*regionSize, to.Size), 0
	var all [regionBlocks]place
	for blocks := range regionSpans(from.merged, end) {
		if copied >= batchUpdates {
			end = blocks.first * blockSize
			break
		}
		flags, err := from.file.flags(blocks.first)
		if err != nil {
			return err
		}
		if flags == 0 {
			continue
		}
		places := all[:blocks.n]
		clear(places)
		if err := (chain{to.file, from.file}).locate(blocks.first, places); err != nil {
			return err
		}
		for i := range places {
			if places[i].file == to.file {
				places[i] = place{}
			}
		}
		for i, run := range runs(places) {
			part := span{blocks.first + int64(i), int64(len(run))}
			switch {
			case run[0].file == nil:
			case run[0].slot == slotZero && part.n == regionBlocks:
				err = b.addZeroRegion(part.first)
			case run[0].slot == slotUnreadable:
				b.addUnreadable(part)
			default:
				err = b.add(part, func(p []byte) error { return readSaved(p, part.first, run) })
				copied += len(run)
			}
			if err != nil {
				return err
			}
		}
	}
	from.merged = end
	return b.finish()
}
