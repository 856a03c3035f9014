package snapshot

import (
	"errors"
	"time"
)

// A resync that spares the pre-resync snapshot pauses where any other writer would drop snapshots for lack of
// space. Only base snapshots and restore points that are older than all other snapshots still give their space back.
// Writeback can use the reserve, as in a protected Store.

// ErrSyncPaused is the error of a write of a resync whose old data do not fit beside a spared pre-resync snapshot.
var ErrSyncPaused = errors.New("the pre-resync snapshot has no space to save more blocks")

// refusalPause is how long a resync pauses after the file system has refused a write. Only another write can tell
// whether a quota was raised.
const refusalPause = time.Minute

// refusedWrite is a write to a spared pre-resync snapshot that has failed for lack of space.
type refusedWrite struct {
	err error
	at  time.Time
}

// sparesPreResyncSnapshot reports whether there is a pre-resync snapshot that must not be dropped for lack of space.
// change is held.
func (s *Store) sparesPreResyncSnapshot() bool {
	return s.preResyncSnapshot() != nil && s.cfg.SparesPreResyncSnapshot()
}

// noteShortage makes PreResyncSnapshotLacksRoom watch the directory of a delta.
func (s *Store) noteShortage(p *delta) {
	dir := s.dir(p)
	s.shortDir.Store(&dir)
}

// checkSyncRoom returns why a resync that spares the pre-resync snapshot must not save so many more bytes in dir.
func (s *Store) checkSyncRoom(dir string, bytes int64) error {
	if err := s.cfg.Room(dir, bytes); err != nil {
		return err
	}
	if !s.leavesLastRoom(dir, bytes) {
		return errNoRoom
	}
	return s.cfg.Budget(bytes)
}

// PreResyncSnapshotLacksRoom returns why the resync has to pause for its pre-resync snapshot; nil if it can go on. It
// takes no lock.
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
		if refused := s.refused.Load(); refused != nil && time.Since(refused.at) < refusalPause {
			return refused.err
		}
		if err := Full(s); err != nil {
			return err
		}
	}
	s.shortDir.CompareAndSwap(dir, nil)
	return nil
}
