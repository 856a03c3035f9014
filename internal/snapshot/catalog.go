package snapshot

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"mars/internal/input"
	"mars/internal/timeline"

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

var blockFileName = input.Pattern(`^snapshot-[0-9]+\.(old|new|log)$`)

// maxCatalog is the most bytes that are read of a catalog.
const maxCatalog = 64 << 20

// pastVersion is the version of a catalog that has retention, or snapshots of the past. Others have formatVersion.
const pastVersion = 2

// catalog is the stored list of periods and snapshots, both oldest first.
type catalog struct {
	Version   int      `json:"version"`
	Periods   []period `json:"periods"`
	Snapshots []record `json:"snapshots"`

	Retention timeline.Policy `json:"retention,omitzero"`
	Loss      timeline.Loss   `json:"loss,omitzero"`
	Samples   *samples        `json:"samples,omitempty"`
}

// record is a snapshot in the catalog.
type record struct {
	Info
	Position string `json:"position"`
	Period   uint64 `json:"period,omitempty"` // 0: it has ended
	Released int64  `json:"released,omitempty"`
	ID       uint64 `json:"id,omitempty"` // of a snapshot that shares the period of a point
	pastFields
}

func (s *Store) dir(p *period) string { return cmp.Or(p.Dir, s.cfg.StateDir) }

// path returns a file in the directory of a period.
func (s *Store) path(p *period, id uint64, suffix string) string {
	return filepath.Join(s.dir(p), fmt.Sprintf("snapshot-%d.%s", id, suffix))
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
	s.past.stored()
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
	if len(s.all()) == 0 && s.past.policy.Keep == 0 {
		return errors.Join(s.removeStateFile(catalogName), s.removeStateFile(positionName))
	}
	c := catalog{Version: formatVersion, Retention: s.past.policy, Loss: s.past.loss, Samples: s.past.samples}
	if c.Retention.Keep > 0 {
		c.Version = pastVersion
	}
	for _, p := range s.periods {
		c.Periods = append(c.Periods, *p)
	}
	for _, snap := range s.all() {
		r := record{Info: *snap.info.Load(), Released: snap.released, pastFields: snap.past}
		if r.Position = r.At.String(); snap.period != nil {
			r.Period = snap.period.ID
		}
		if snap.overlaid() {
			r.ID, c.Version = snap.id, pastVersion
		}
		c.Snapshots = append(c.Snapshots, r)
	}
	b, err := json.MarshalIndent(c, "", "\t")
	if err != nil {
		return err
	}
	return vfs.WriteFile(s.cfg.FS, filepath.Join(s.cfg.StateDir, catalogName), append(b, '\n'), true)
}

// makeDir creates a directory durably unless it exists.
func (s *Store) makeDir(dir string) error {
	if err := s.cfg.FS.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return s.cfg.FS.SyncDir(filepath.Dir(dir))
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

// readCatalog returns the catalog in a directory, an empty one if there is none.
func readCatalog(fsys vfs.FS, dir string) (c catalog, err error) {
	path := filepath.Join(dir, catalogName)
	b, err := vfs.ReadFile(fsys, path, maxCatalog)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &c)
	}
	if err == nil {
		err = c.check()
	}
	if err != nil {
		return catalog{}, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

// check returns an error unless the parts of the catalog fit together. It fills in Info.At.
func (c *catalog) check() (err error) {
	if c.Version != formatVersion && c.Version != pastVersion {
		return fmt.Errorf("format version %d, this marsd knows %d and %d", c.Version, formatVersion, pastVersion)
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
		k, found := slices.BinarySearchFunc(c.Periods, r.Period, func(p period, id uint64) int { return cmp.Compare(p.ID, id) })
		if shares := r.ID != 0; !found || r.Period < last || r.Size < c.Periods[k].Size ||
			!shares && (r.Period == last || r.Size != c.Periods[k].Size) {
			return fmt.Errorf("snapshot %q has no period", r.Name)
		}
		last = r.Period
	}
	return nil
}

// load opens what the catalog names, and removes other files. change is held.
func (s *Store) load() error {
	c, err := readCatalog(s.cfg.FS, s.cfg.StateDir)
	if err == nil && c.Version != 0 { // a killed process can have left the catalog without making it durable
		err = s.cfg.FS.SyncDir(s.cfg.StateDir)
	}
	if err != nil { // the disk is going to change without these snapshots, so they must never be opened again
		failed := s.store()
		s.removeOrphans()
		s.past.damage.Store(&timeline.Loss{Cause: string(ByFileError), Detail: err.Error(), Until: s.cfg.Now().Add(damageNotice)})
		return errors.Join(err, failed)
	}
	if _, err := s.cfg.FS.Lstat(s.positionPath()); err == nil && c.Version == 0 {
		// A killed process has removed the catalog, perhaps not durably. A power cut must not bring it back.
		if err := s.store(); err != nil {
			return err
		}
	}
	s.past.policy, s.past.loss, s.past.samples = c.Retention, c.Loss, c.Samples
	broken := s.openFiles(c)
	temporary := slices.DeleteFunc(slices.Clone(s.all()), func(snap *Snapshot) bool { return !snap.info.Load().Temporary })
	changed := s.past.openSegments() || len(temporary) > 0
	unused := s.release(temporary)
	for _, snap := range s.live() {
		if err := broken[snap]; err != nil {
			unused, changed = append(unused, s.markEnded([]*Snapshot{snap}, ByFileError, err.Error())...), true
		}
	}
	s.unlist(func(snap *Snapshot) bool { return snap.info.Load().Temporary })
	if changed || len(unused) > 0 {
		if err := s.store(unused...); err != nil {
			return err
		}
	}
	s.past.stored()
	s.startMerging()
	s.removeOrphans()
	return nil
}

// openFiles builds the lists of periods and snapshots. It returns the snapshots that lack a file, with the reason.
func (s *Store) openFiles(c catalog) (broken map[*Snapshot]error) {
	byID, broken := make(map[uint64]*period), make(map[*Snapshot]error)
	var bad uint64 // the newest period that cannot be opened
	var cause error
	for _, p := range c.Periods {
		s.periods, s.lastID, byID[p.ID] = append(s.periods, &p), p.ID, &p
		var err error
		if p.file, err = openBlockFile(s.cfg.FS, s.path(&p, p.ID, oldSuffix), p.ID, p.Size, false); err != nil {
			bad, cause = p.ID, err
		}
	}
	var list []*Snapshot
	for _, r := range c.Snapshots {
		snap := &Snapshot{store: s, id: cmp.Or(r.ID, r.Period), released: r.Released, past: r.pastFields}
		snap.info.Store(&r.Info)
		list, s.lastID = append(list, snap), max(s.lastID, snap.id)
		if r.Ended != "" {
			continue
		}
		if snap.period = byID[r.Period]; r.ID == 0 {
			snap.own = snap.period.file
		} else {
			snap.overlay = new(logIndex)
		}
		if r.Writable {
			f, err := openBlockFile(s.cfg.FS, s.path(snap.period, snap.id, newSuffix), snap.id, r.Size, true)
			snap.scratch, broken[snap] = newScratch(f), err
		}
		if r.Period <= bad { // it reads that period
			broken[snap] = cause
		}
	}
	s.list.Store(&list)
	return broken
}

// removeOrphans removes files of snapshots that the catalog does not name. A crash leaves them.
func (s *Store) removeOrphans() {
	used := make(map[string]bool)
	for _, p := range s.periods {
		used[p.file.path] = true
	}
	for _, snap := range s.live() {
		used[s.path(snap.period, snap.id, newSuffix)] = true
	}
	maps.Copy(used, s.past.segmentFiles)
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
