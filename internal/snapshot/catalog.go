package snapshot

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"mars/internal/input"

	"mars/internal/vfs"
	"mars/logfile"
)

// Names of the files of a Store.
const (
	catalogName  = "snapshots"
	positionName = "snapshots-position"
	oldSuffix    = "old" // of a period
	newSuffix    = "new" // of scratch space
)

var blockFileName = input.Pattern(`^snapshot-[0-9]+\.(old|new)$`)

// maxCatalog is the most bytes that are read of a catalog.
const maxCatalog = 4 << 20

// catalog is the stored list of periods and snapshots, both oldest first.
type catalog struct {
	Version   int      `json:"version"`
	Periods   []period `json:"periods"`
	Snapshots []record `json:"snapshots"`
}

// record is a snapshot in the catalog.
type record struct {
	Info
	Position string `json:"position"`
	Period   uint64 `json:"period,omitempty"` // 0: it has ended
	Released int64  `json:"released,omitempty"`
}

func (s *Store) dir(p *period) string { return cmp.Or(p.Dir, s.cfg.StateDir) }

func (s *Store) path(p *period, suffix string) string {
	return filepath.Join(s.dir(p), fmt.Sprintf("snapshot-%d.%s", p.ID, suffix))
}

// store writes the catalog, and then removes files that it no longer names. If it cannot write the catalog, it ends all
// snapshots. It fails only if a later Open could still take an ended snapshot for a live one. change is held.
func (s *Store) store(unused ...*blockFile) error {
	defer s.cfg.Changed()
	err := s.writeCatalog()
	if err != nil {
		unused = append(unused, s.markEnded(s.live(), causeOf(err), err.Error())...)
	}
	s.removeFiles(unused)
	if err != nil && s.writeCatalog() != nil { // there may be space now
		err = s.removeStateFile(positionName)
	} else {
		err = nil
	}
	s.stale = err != nil
	s.startMerging()
	if err != nil {
		return fmt.Errorf("store that the snapshots have ended: %w", err)
	}
	return nil
}

// storeIfStale repeats a call of store that has failed.
func (s *Store) storeIfStale() error {
	if !s.stale {
		return nil
	}
	return s.store()
}

func (s *Store) writeCatalog() error {
	if len(s.all()) == 0 {
		return errors.Join(s.removeStateFile(catalogName), s.removeStateFile(positionName))
	}
	c := catalog{Version: formatVersion}
	for _, p := range s.periods {
		c.Periods = append(c.Periods, *p)
	}
	for _, snap := range s.all() {
		r := record{Info: *snap.info.Load(), Released: snap.released}
		if r.Position = r.At.String(); snap.period != nil {
			r.Period = snap.period.ID
		}
		c.Snapshots = append(c.Snapshots, r)
	}
	b, err := json.MarshalIndent(c, "", "\t")
	if err != nil {
		return err
	}
	return vfs.WriteFile(s.cfg.FS, filepath.Join(s.cfg.StateDir, catalogName), append(b, '\n'), true)
}

// removeStateFile removes a file of StateDir durably, which needs no space.
func (s *Store) removeStateFile(name string) error {
	err := s.cfg.FS.Remove(filepath.Join(s.cfg.StateDir, name))
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = s.cfg.FS.SyncDir(s.cfg.StateDir)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// readCatalog returns the stored catalog, an empty one if there is none.
func (s *Store) readCatalog() (c catalog, err error) {
	path := filepath.Join(s.cfg.StateDir, catalogName)
	b, err := vfs.ReadFile(s.cfg.FS, path, maxCatalog)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &c)
	}
	if err == nil {
		err = c.check()
	}
	if err == nil { // a killed process can have left the catalog without making it durable
		err = s.cfg.FS.SyncDir(s.cfg.StateDir)
	}
	if err != nil {
		return catalog{}, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

// check returns an error unless the parts of the catalog fit together. It fills in Info.At.
func (c *catalog) check() (err error) {
	if c.Version != formatVersion {
		return fmt.Errorf("format version %d, this marsd knows %d", c.Version, formatVersion)
	}
	for i, p := range c.Periods {
		if p.ID == 0 || p.Size <= 0 || i > 0 && (p.ID <= c.Periods[i-1].ID || p.Size < c.Periods[i-1].Size) {
			return fmt.Errorf("period %d does not follow the one before it", p.ID)
		}
	}
	var last uint64
	for i := range c.Snapshots {
		r := &c.Snapshots[i]
		if r.At, err = logfile.ParsePosition(r.Position); err != nil {
			return err
		}
		if r.Ended != "" {
			continue
		}
		if r.Period <= last || !slices.ContainsFunc(c.Periods, func(p period) bool { return p.ID == r.Period && p.Size == r.Size }) {
			return fmt.Errorf("snapshot %q has no period", r.Name)
		}
		last = r.Period
	}
	return nil
}

// load opens what the catalog names, and removes other files. change is held.
func (s *Store) load() error {
	c, err := s.readCatalog()
	if err != nil { // the disk is going to change without these snapshots, so they must never be opened again
		failed := s.store()
		s.removeOrphans()
		return errors.Join(err, failed)
	}
	if _, err := s.cfg.FS.Lstat(s.positionPath()); err == nil && c.Version == 0 {
		// A killed process has removed the catalog, perhaps not durably. A power cut must not bring it back.
		if err := s.store(); err != nil {
			return err
		}
	}
	broken := make(map[*Snapshot]error)
	var list, temporary []*Snapshot
	for _, r := range c.Snapshots {
		snap := &Snapshot{store: s, released: r.Released}
		snap.info.Store(&r.Info)
		if list = append(list, snap); r.Temporary {
			temporary = append(temporary, snap)
		}
	}
	s.list.Store(&list)
	for _, p := range c.Periods {
		s.periods, s.lastID = append(s.periods, &p), p.ID
		p.file, err = openBlockFile(s.cfg.FS, s.path(&p, oldSuffix), p.ID, p.Size, false)
		for i, snap := range list {
			if r := c.Snapshots[i]; r.Period == p.ID && r.Ended == "" {
				snap.period, snap.own = &p, p.file
				if r.Writable {
					f, err := openBlockFile(s.cfg.FS, s.path(&p, newSuffix), p.ID, p.Size, true)
					snap.scratch, broken[snap] = newScratch(f), err
				}
			}
			if snap.period != nil { // it reads this period
				broken[snap] = cmp.Or(broken[snap], err)
			}
		}
	}
	unused, changed := s.release(temporary), len(temporary) > 0
	for _, snap := range s.live() {
		if err := broken[snap]; err != nil {
			unused, changed = append(unused, s.markEnded([]*Snapshot{snap}, ByFileError, err.Error())...), true
		}
	}
	list = slices.DeleteFunc(slices.Clone(list), func(snap *Snapshot) bool { return snap.info.Load().Temporary })
	s.list.Store(&list)
	if changed || len(unused) > 0 {
		if err := s.store(unused...); err != nil {
			return err
		}
	}
	s.startMerging()
	s.removeOrphans()
	return nil
}

// removeOrphans removes files of snapshots that the catalog does not name. A crash leaves them.
func (s *Store) removeOrphans() {
	used := make(map[string]bool)
	for _, p := range s.periods {
		used[p.file.path] = true
	}
	for _, snap := range s.live() {
		used[s.path(snap.period, newSuffix)] = true
	}
	for _, dir := range slices.Compact([]string{s.cfg.StateDir, cmp.Or(s.cfg.DataDir, s.cfg.StateDir)}) {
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
