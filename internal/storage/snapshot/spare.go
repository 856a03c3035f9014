package snapshot

import "errors"

// A sync that no administrator has ordered spares the kept state: it pauses where another sync would end snapshots for
// lack of space. Only the points and marks of the past that are older than all snapshots still give their space back.
// Writeback can use the reserve, as in a protected Store.

// ErrSyncPaused is the error of a write of a full sync whose old data do not fit beside a spared kept state.
var ErrSyncPaused = errors.New("the kept state has no space for the next old data")

// sparesPreResyncSnapshot reports whether there is a kept state that must not end for lack of space. change is held.
func (s *Store) sparesPreResyncSnapshot() bool {
	return s.preResyncSnapshot() != nil && s.cfg.SparesPreResyncSnapshot()
}

// noteShortage makes PreResyncSnapshotLacksRoom watch the directory of a period.
func (s *Store) noteShortage(p *delta) {
	dir := s.dir(p)
	s.shortDir.Store(&dir)
}

// checkSyncRoom returns why a sync that spares the kept state must not save so many more bytes in dir.
func (s *Store) checkSyncRoom(dir string, bytes int64) error {
	if err := s.cfg.Room(dir, bytes); err != nil {
		return err
	}
	if !s.leavesLastRoom(dir, bytes) {
		return errNoRoom
	}
	return nil
}

// PreResyncSnapshotLacksRoom returns why the sync has to pause for its kept state; nil if it can go on. It takes no lock.
func PreResyncSnapshotLacksRoom(s *Store) error {
	dir := s.shortDir.Load()
	if dir == nil {
		return nil
	}
	kept := s.Get(PreResyncSnapshotName)
	if kept != nil && kept.Info().Ended == "" && s.cfg.SparesPreResyncSnapshot() {
		if err := s.checkSyncRoom(*dir, batchBuffer); err != nil {
			return err
		}
		if err := Full(s); err != nil {
			return err
		}
	}
	s.shortDir.CompareAndSwap(dir, nil)
	return nil
}
