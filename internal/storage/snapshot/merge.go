package snapshot

import (
	"errors"
	"slices"

	"mars/internal/storage/snapshot/blockindex"
)

// mergeLookups is how many ranges one step of a merge examines at most. Writeback waits for a step.
const mergeLookups = 4096

// merge is the progress of the merge of a delta. It has passed all blocks except those of todo and of the rest of the
// list.
type merge struct {
	into   *delta
	todo   []span
	next   int64 // position in the list of the delta
	listed bool  // the list has no rest
}

func (m merge) done() bool { return m.listed && len(m.todo) == 0 }

// startMerging merges the deltas of deleted snapshots in the background, unless that runs already. change is held.
func (s *Store) startMerging() {
	if s.merging || s.closed {
		return
	}
	if MissingDir(s) != nil || Transfers(s) || s.unowned() < 0 {
		return
	}
	s.merging = true
	s.merges.Go(func() {
		for s.mergeStep() {
		}
	})
}

// unowned returns the index of the oldest delta without a snapshot, -1 if there is none. It is not 0, because the
// oldest delta is removed with its snapshot.
func (s *Store) unowned() int {
	owned := make(map[*delta]bool, len(s.deltas))
	for _, snap := range s.all() {
		owned[snap.delta] = true
	}
	return slices.IndexFunc(s.deltas, func(p *delta) bool { return !owned[p] })
}

// mergeStep copies some blocks of a delta without a snapshot to its predecessor, and removes the delta after the last
// ones. It reports whether there can be more to do. A merge that was interrupted begins again, and skips what it has
// copied.
func (s *Store) mergeStep() bool {
	_ = s.index.CatchUp(s.open, blockindex.All) // so that writeback does not wait for it; the step gets an error again
	s.change.Lock()
	defer s.change.Unlock()
	i := s.unowned()
	s.merging = i > 0 && !s.closed && !Transfers(s)
	if !s.merging {
		return false
	}
	from, to := s.deltas[i], s.deltas[i-1]
	if from.merge.into != to {
		from.merge = merge{into: to}
	}
	s.merging = s.prepareRoom(from, to)
	if !s.merging {
		return false // MakeRoom tries again
	}
	err := s.copyStep(from, to)
	switch {
	case err == errDeltaEnded:
		return true
	case err == errNoRoom:
		s.merging = false
		return false // MakeRoom tries again
	case err != nil:
		older := slices.DeleteFunc(s.live(), func(snap *Snapshot) bool { return snap.delta.ID > from.ID })
		err = s.end(older, causeOf(err), err.Error())
	case from.merge.done():
		from.file.leaveIndex()
		s.view.Lock()
		s.setDeltas(slices.DeleteFunc(slices.Clone(s.deltas), func(p *delta) bool { return p == from }))
		s.view.Unlock()
		err = s.store(from.file)
	}
	if err != nil {
		s.cfg.Log.Error("cannot store the list of snapshots", "error", err)
	}
	return true
}

// prepareRoom reports whether the next step of a merge fits without dropping a snapshot. If a copy of the whole delta
// does not fit, the delta shrinks from now on, in short steps.
func (s *Store) prepareRoom(from, to *delta) bool {
	if !from.shrinks {
		if s.cfg.Room(s.dir(to), from.file.bytes()) == nil {
			return true
		}
		if from.Dir != to.Dir || !from.file.canFreeSlots() {
			return false
		}
		from.shrinks, from.merge = true, merge{into: to}
	}
	return s.cfg.Protected() || s.cfg.Room(s.dir(to), min(2*regionSize, from.file.bytes())) == nil
}

// free frees the slots of merged blocks, of one region each. All readers find these blocks in an older delta.
func (p *delta) free(merged []span) {
	var all [regionBlocks]place
	for _, blocks := range merged {
		places, err := placesOf(p.file.blockMap(), blocks, all[:])
		if err != nil {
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
func (s *Store) copyStep(from, to *delta) error {
	m := merger{batch: s.newBatch(to), from: from, merge: from.merge}
	limit := int64(batchUpdates)
	m.todo = slices.Clone(m.todo)
	if from.shrinks {
		limit = regionBlocks
	}
	if len(m.todo) == 0 { // not later, because lookups do not find the blocks of the batch
		m.readList()
	}
	for i := 0; i < mergeLookups && m.copied < limit && len(m.todo) > 0; i++ {
		if err := m.copyStart(&m.todo[0]); err != nil {
			return err
		}
		if m.todo[0].n == 0 {
			m.todo = m.todo[1:]
		}
	}
	if err := m.finish(); err != nil {
		return err
	}
	from.merge = m.merge
	if from.shrinks {
		from.free(m.passed)
	}
	return nil
}

// merger is one call of copyStep.
type merger struct {
	*batch
	merge
	from   *delta
	copied int64  // blocks
	passed []span // with data
}

// readList fills todo with the next blocks of the merged delta. Without an intact list, any block can be among them.
func (m *merger) readList() {
	all := spanOf(0, m.to.Size)
	list := m.from.file.list
	m.todo = []span{all}
	m.listed = true
	if list == nil {
		return
	}
	entries, next, err := list.Entries(m.next, list.end)
	if err != nil {
		m.store.window.noteDamage(err)
		return
	}
	m.todo = nil
	m.next = next
	m.listed = next == list.end
	for _, e := range entries {
		switch n, last := min(e.End, all.n)-e.First, len(m.todo)-1; {
		case n <= 0:
		case last >= 0 && m.todo[last].end() == e.First:
			m.todo[last].n += n
		default:
			m.todo = append(m.todo, span{e.First, n})
		}
	}
}

// copyStart cuts off some of the blocks, and copies them. Only those with data are limited to one region.
func (m *merger) copyStart(blocks *span) error {
	n, has, err := m.from.file.blockMap().stretch(*blocks)
	older := withData
	if err == nil && has == zeroes {
		n, older, err = m.to.file.blockMap().stretch(span{blocks.first, n})
	}
	switch {
	case err != nil || has == withData || has == unreadable: // copy gets the error again, and handles it
		m.passed = append(m.passed, blocks.cut(blocks.inRegion().n))
		return m.copy(m.passed[len(m.passed)-1])
	case older == absent:
		return m.addEmpty(blocks.cut(n), slotZero)
	}
	blocks.cut(n)
	return nil
}

// copy adds those blocks of one region to the batch that only the merged delta has.
func (m *merger) copy(blocks span) error {
	from := m.from
	to := m.to
	places := make([]place, blocks.n)
	if err := (chain{to.file.blockMap(), from.file.blockMap()}).locate(blocks.first, places); err != nil {
		return m.copyAroundDamage(blocks, err)
	}
	for i, run := range runs(places) {
		var err error
		switch part := (span{blocks.first + int64(i), int64(len(run))}); {
		case run[0].file != from.file:
		case run[0].slot < slotFirst:
			err = m.addEmpty(part, run[0].slot)
		default:
			var unread error
			err = m.add(part, func(p []byte) error {
				unread = readSaved(p, part.first, run)
				return unread
			})
			m.copied += part.n
			if unread != nil {
				err = m.copyAroundDamage(part, unread)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// copyAroundDamage copies the blocks after a read has failed with err. Damage makes only its own block unreadable.
func (m *merger) copyAroundDamage(blocks span, err error) error {
	if _, damaged := errors.AsType[damagedError](err); !damaged {
		return err
	}
	if blocks.n == 1 {
		m.store.window.noteDamage(err)
		return m.addEmpty(blocks, slotUnreadable)
	}
	half := blocks.n / 2
	if err := m.copy(span{blocks.first, half}); err != nil {
		return err
	}
	return m.copy(span{blocks.first + half, blocks.n - half})
}
