package snapshot

import (
	"cmp"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"mars/internal/storage/snapshot/blockindex"
)

// load opens what the catalog names, and removes other files. change is held.
func (s *Store) load() error {
	c, err := readCatalog(s.cfg.FS, s.cfg.StateDir)
	c, err = s.keepLaterVersion(c, err)
	if err == nil && c.Version != 0 { // a killed process may have left the catalog without making it durable
		err = s.cfg.FS.SyncDir(s.cfg.StateDir)
	}
	if err != nil { // the disk is going to change without these snapshots, so they must never be opened again
		failed := s.store()
		s.openIndex(nil)
		s.removeOrphans()
		s.window.damage.Store(new(s.window.notice(string(ByFileError), err)))
		return errors.Join(err, failed)
	}
	if _, err := s.cfg.FS.Lstat(s.positionPath()); err == nil && c.Version == 0 && s.later == nil {
		// A killed process has removed the catalog, perhaps not durably. A power cut must not bring it back.
		if err := s.store(); err != nil {
			return err
		}
	}
	s.window.policy = c.Retention
	s.window.loss = c.Loss
	s.window.samples = c.Samples
	s.window.clock = clockReading{wall: c.Clock, stored: true}
	deltas, list := s.buildLists(c)
	s.setDeltas(deltas)
	s.lastID = slices.Max(append(c.ids(), 0))
	s.list.Store(&list)
	if s.spareDiffers() {
		if err := s.writeCatalog(); err != nil {
			s.cfg.Log.Warn("cannot write both copies of the list of snapshots", "error", err)
		}
	}
	if err := s.checkDirs(); err != nil {
		s.missing.Store(&missingDir{err, time.Now().Add(mountTimeout)})
		s.window.stored()
		return err
	}
	return s.openFiles()
}

// buildLists returns the deltas and snapshots of a catalog. It opens no file.
func (s *Store) buildLists(c catalog) (deltas []*delta, list []*Snapshot) {
	byID := make(map[uint64]*delta)
	for _, p := range c.Periods {
		deltas = append(deltas, &p)
		byID[p.ID] = &p
		p.file = s.fileOf(&p)
	}
	for _, r := range c.Snapshots {
		snap := &Snapshot{store: s, id: r.fileID(), released: r.Released, window: r.windowFields, insideRewind: r.Mixture}
		snap.info.Store(&r.Info)
		list = append(list, snap)
		if r.Ended != "" {
			continue
		}
		snap.delta = byID[r.Period]
		if r.ID == 0 {
			snap.own = snap.delta.file
		} else {
			snap.overlay = new(logIndex)
		}
		if r.Writable {
			snap.scratch = newScratch(s.scratchFileOf(snap))
		}
	}
	return deltas, list
}

// fileOf returns the file of a delta, which is not open yet.
func (s *Store) fileOf(p *delta) *blockFile {
	if p.Format == listFormat {
		return newListFile(s.path(p, p.ID, oldSuffix), p.ID, p.Size, s.index)
	}
	return newTableFile(s.path(p, p.ID, oldSuffix), p.ID, p.Size, false)
}

// scratchFileOf returns the file of a writable snapshot, which is not open yet.
func (s *Store) scratchFileOf(snap *Snapshot) *blockFile {
	f := newTableFile(s.path(snap.delta, snap.id, newSuffix), snap.id, snap.Size(), true)
	f.sums = &sumFile{cfg: &s.cfg, of: f, path: s.path(snap.delta, snap.id, sumSuffix)}
	return f
}

// openFiles opens the files of all snapshots. It drops those that lack a file, and deletes the temporary ones. change
// is held.
func (s *Store) openFiles() error {
	broken := s.openBlockFiles()
	temporary := slices.DeleteFunc(slices.Clone(s.all()), func(snap *Snapshot) bool { return !snap.info.Load().Temporary })
	changed := s.window.openSegments() || len(temporary) > 0
	unused := s.release(temporary)
	for _, snap := range s.live() {
		if err := broken[snap]; err != nil {
			unused, changed = append(unused, s.markEnded([]*Snapshot{snap}, ByFileError, err.Error())...), true
		}
	}
	s.unlist(func(snap *Snapshot) bool { return snap.info.Load().Temporary })
	s.missing.Store(nil)
	if changed || len(unused) > 0 {
		if err := s.store(unused...); err != nil {
			return err
		}
	}
	s.window.stored()
	s.startMerging()
	s.removeOrphans()
	return nil
}

// openBlockFiles opens deltas and scratch files. It returns the snapshots that lack one, with the reason.
func (s *Store) openBlockFiles() map[*Snapshot]error {
	var bad uint64 // the newest delta that cannot be opened
	var cause error
	var lists []*blockindex.Delta
	for _, p := range s.deltas {
		if err := p.file.open(s.cfg.FS); err != nil {
			bad = p.ID
			cause = err
			lists = nil
		} else if p.file.list != nil {
			lists = append(lists, &p.file.list.delta)
		}
	}
	s.openIndex(lists)
	broken := make(map[*Snapshot]error)
	for _, snap := range s.live() {
		if snap.delta.ID <= bad { // it reads that delta
			broken[snap] = cause
		} else if snap.scratch != nil {
			broken[snap] = snap.scratch.file.open(s.cfg.FS)
			if broken[snap] == nil {
				snap.scratch.file.sums.open()
			}
		}
	}
	return broken
}

// ownDirs returns the directories from which the Store may remove files that its catalog does not name.
func (s *Store) ownDirs() []string {
	if s.later != nil {
		return nil
	}
	return slices.Compact([]string{s.cfg.StateDir, cmp.Or(s.cfg.DataDir, s.cfg.StateDir)})
}

// openIndex opens the index of the deltas with these lists.
func (s *Store) openIndex(lists []*blockindex.Delta) {
	dirs := s.ownDirs()
	for _, p := range s.deltas {
		if !slices.Contains(dirs, s.dir(p)) {
			dirs = append(dirs, s.dir(p))
		}
	}
	s.index.Open(dirs, lists)
}

// removeOrphans removes files of snapshots that the catalog does not name. A crash leaves them.
func (s *Store) removeOrphans() {
	used := make(map[string]bool)
	for _, p := range s.deltas {
		used[p.file.path] = true
	}
	for _, snap := range s.live() {
		used[s.path(snap.delta, snap.id, newSuffix)] = true
		used[s.path(snap.delta, snap.id, sumSuffix)] = true
	}
	maps.Copy(used, s.window.segmentFiles)
	for _, dir := range s.ownDirs() {
		entries, _ := s.cfg.FS.ReadDir(dir) // the directory is missing before the first snapshot
		for _, e := range entries {
			if path := filepath.Join(dir, e.Name()); blockFileName().MatchString(e.Name()) && !used[path] {
				if err := s.cfg.FS.Remove(path); err != nil {
					s.cfg.Log.Warn("cannot remove the file of a snapshot", "path", path, "error", err)
				}
			}
		}
	}
}
