package snapshot

import (
	"errors"
	"io/fs"
	"slices"

	"mars/internal/sys/logkey"
)

// EndAll drops all snapshots. After it has returned nil, the disk may be changed without Save.
func (s *Store) EndAll(why Cause, detail string) error {
	s.change.Lock()
	defer s.change.Unlock()
	if err := s.end(s.live(), why, detail); err != nil {
		return err
	}
	return s.beforeUnsavedWrite()
}

// MakeRoom drops snapshots, oldest first, as long as Config.Room objects to them. It does not wait for a running Save,
// which makes room by itself. It also opens the files of a directory that was missing.
func (s *Store) MakeRoom() {
	if len(s.all()) == 0 || !s.change.TryLock() {
		return
	}
	defer s.change.Unlock()
	if s.openMounted() != nil {
		return
	}
	s.startMerging() // a merge may have waited for room
	checked := make(map[string]bool)
	for _, p := range slices.Backward(s.deltas) {
		if !checked[p.Dir] {
			checked[p.Dir] = true
			_ = s.makeRoomFor(p, 0) // end has logged why
		}
	}
}

// makeRoomFor drops snapshots, oldest first, until a delta may grow by so many bytes. It returns errDeltaEnded if the
// delta is gone by then. change is held.
func (s *Store) makeRoomFor(p *delta, bytes int64) error {
	for slices.Contains(s.deltas, p) {
		short := s.cfg.Room(s.dir(p), bytes)
		if short != nil && s.index.CancelMerges() {
			short = s.cfg.Room(s.dir(p), bytes)
		}
		if short == nil {
			return nil
		}
		if s.cfg.Protected() && s.live()[0] != s.preResyncSnapshot() { // protection does not cover the pre-resync snapshot
			return nil
		}
		if s.sparesPreResyncSnapshot() && !s.live()[0].retained() {
			s.noteShortage(p)
			return nil
		}
		_ = s.end(s.live()[:1], BySpace, short.Error()) // after an error the catalog is stale, and Save stores it again
	}
	return errDeltaEnded
}

// end drops snapshots durably. They stay on the list, except base snapshots and restore points. change is held.
func (s *Store) end(snaps []*Snapshot, why Cause, detail string) error {
	if len(snaps) == 0 {
		return s.storeIfStale()
	}
	return s.store(s.markEnded(snaps, why, detail)...)
}

// markEnded drops snapshots in memory, and returns the files that have no use any more. change is held.
func (s *Store) markEnded(snaps []*Snapshot, why Cause, detail string) []*blockFile {
	s.window.noteLoss(snaps, why, detail)
	for _, snap := range snaps {
		info := *snap.info.Load()
		info.Ended, info.Detail = why, detail
		snap.info.Store(&info)
		if !snap.retained() {
			s.cfg.Log.Warn("snapshot dropped", logkey.Because, why.sentence(), "snapshot", info.Name, "cause", string(why), "reason", detail)
		}
	}
	defer s.unlist(func(snap *Snapshot) bool { return snap.retained() && snap.delta == nil })
	return s.release(snaps)
}

// release makes snapshots unreadable, and returns the files that no snapshot needs any more. Nothing uses them after it
// has returned. change is held.
func (s *Store) release(snaps []*Snapshot) (unused []*blockFile) {
	for _, snap := range snaps {
		if snap.delta != nil && snap.scratch != nil {
			unused = append(unused, snap.scratch.close())
		}
	}
	s.view.Lock()
	defer s.view.Unlock()
	for _, snap := range snaps {
		snap.delta, snap.window.Log = nil, nil
		snap.overlay.close()
	}
	live := s.live()
	for len(s.deltas) > 0 && (len(live) == 0 || s.deltas[0] != live[0].delta) {
		unused, s.deltas = append(unused, s.deltas[0].file), s.deltas[1:]
	}
	s.setDeltas(s.deltas)
	if len(s.deltas) == 0 {
		s.buf = nil
		s.missing.Store(nil)
	}
	return unused
}

// removeFiles closes and removes files. The next Open removes those that stay.
func (s *Store) removeFiles(files []*blockFile) {
	for _, f := range files {
		f.leaveIndex()
		f.sums.remove()
		if err := errors.Join(f.close(), s.cfg.FS.Remove(f.path)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			s.cfg.Log.Warn("cannot remove the file of a snapshot", "path", f.path, "error", err)
		}
	}
}
