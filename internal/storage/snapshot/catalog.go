package snapshot

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"mars/internal/format/input"
	"mars/internal/format/logrecord"
	"mars/internal/storage/timeline"
	"mars/internal/sys/vfs"
)

// Names of the files of a Store.
const (
	catalogName  = "snapshots"
	spareName    = "snapshots-spare" // a second copy of the catalog
	positionName = "snapshots-position"
	oldSuffix    = "old" // of a delta
	newSuffix    = "new" // of scratch space
	sumSuffix    = "sum" // of its checksums
)

var blockFileName = input.Pattern(`^snapshot-[0-9]+\.(old|new|sum|log)$`)

// maxCatalog is the most bytes that are read of a catalog: twice as much as maxPoints and MaxRestorePoints need with maxSegments
// each.
const maxCatalog = 2 * (maxPoints + MaxRestorePoints) * maxSegments * 512

// The versions of a catalog. It gets the lowest one that fits.
const (
	firstVersion  = 1
	windowVersion = 2 // it has retention, or point-in-time snapshots
	listVersion   = 3 // it has a delta of listFormat
)

// catalog is the stored list of deltas and snapshots, both oldest first.
type catalog struct {
	Version   int      `json:"version"`
	Periods   []delta  `json:"periods"`
	Snapshots []record `json:"snapshots"`

	Retention timeline.Policy `json:"retention,omitzero"`
	Loss      timeline.Loss   `json:"loss,omitzero"`
	Samples   *samples        `json:"samples,omitempty"`
	Clock     time.Time       `json:"clock,omitzero"` // see RecoveryWindow.readClock
}

// record is a snapshot in the catalog.
type record struct {
	Info
	Position string `json:"position"`
	Period   uint64 `json:"period,omitempty"` // 0: it was dropped
	Released int64  `json:"released,omitempty"`
	ID       uint64 `json:"id,omitempty"`            // of a snapshot that shares the delta of a base snapshot
	Mixture  bool   `json:"inside_rewind,omitempty"` // see InsideRewind
	windowFields
}

// fileID returns the number of the scratch file.
func (r record) fileID() uint64 { return cmp.Or(r.ID, r.Period) }

// ids returns the numbers of all deltas, snapshots and segments in ascending order.
func (c *catalog) ids() (list []uint64) {
	for _, p := range c.Periods {
		list = append(list, p.ID)
	}
	for _, r := range c.Snapshots {
		list = append(list, r.ID)
		for _, seg := range r.Log {
			list = append(list, seg.ID)
		}
	}
	slices.Sort(list)
	return slices.DeleteFunc(slices.Compact(list), func(id uint64) bool { return id == 0 })
}

// timeline returns the base snapshots and restore points, without their files.
func (c *catalog) timeline() timeline.Timeline {
	t := timeline.Timeline{Policy: c.Retention, Loss: c.Loss}
	for _, r := range c.Snapshots {
		addToTimeline(&t, r.Period, r.Info, r.windowFields)
	}
	return t
}

func (s *Store) dir(p *delta) string { return cmp.Or(p.Dir, s.cfg.StateDir) }

// path returns a file in the directory of a delta.
func (s *Store) path(p *delta, id uint64, suffix string) string {
	return filepath.Join(s.dir(p), fileName(id, suffix))
}

func fileName(id uint64, suffix string) string { return fmt.Sprintf("snapshot-%d.%s", id, suffix) }

// store writes the catalog, and then removes files that it no longer names. If it cannot write the catalog, it drops
// all snapshots. It fails only if a later Open could still take a dropped snapshot for a live one. change is held.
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
	s.window.stored()
	s.startMerging()
	if err != nil {
		return fmt.Errorf("record that the snapshots were dropped: %w", err)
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

// catalog returns the present lists. change is held.
func (s *Store) catalog() catalog {
	c := catalog{Version: firstVersion, Retention: s.window.policy, Loss: s.window.loss, Samples: s.window.samples}
	if c.Retention.Keep > 0 {
		c.Version = windowVersion
		c.Clock = s.window.clock.wall
	}
	for _, p := range s.deltas {
		c.Periods = append(c.Periods, *p)
		if p.Format == listFormat {
			c.Version = listVersion
		}
	}
	for _, snap := range s.all() {
		r := record{Info: *snap.info.Load(), Released: snap.released, Mixture: snap.insideRewind, windowFields: snap.window}
		r.Position = r.At.String()
		if snap.delta != nil {
			r.Period = snap.delta.ID
		}
		if snap.overlaid() {
			r.ID = snap.id
			c.Version = max(c.Version, windowVersion)
		}
		c.Snapshots = append(c.Snapshots, r)
	}
	return c
}

func (s *Store) writeCatalog() error {
	if s.later != nil {
		return s.writeCatalogAs(s.catalog(), interimName)
	}
	if len(s.all()) == 0 && s.window.policy.Keep == 0 {
		return errors.Join(s.removeStateFile(spareName), s.removeStateFile(catalogName), s.removeStateFile(positionName))
	}
	return s.writeCatalogAs(s.catalog(), spareName, catalogName) // in this order, so that the spare copy is never older
}

// writeCatalogAs replaces files of StateDir with a catalog, durably.
func (s *Store) writeCatalogAs(c catalog, names ...string) error {
	b, err := json.MarshalIndent(c, "", "\t")
	if err != nil {
		return err
	}
	b = withChecksum(append(b, '\n'))
	for _, name := range names {
		if err := vfs.WriteFile(s.cfg.FS, filepath.Join(s.cfg.StateDir, name), b, true); err != nil {
			return err
		}
	}
	return nil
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

// checksumStart begins a catalog with a checksum. Earlier releases ignore that key, and drop it when they write the catalog.
const checksumStart = "{\n\t\"checksum\": "

var errChecksum = errors.New("its checksum is wrong")

// withChecksum gives a JSON object a first key with the CRC-32C of its text.
func withChecksum(object []byte) []byte {
	return fmt.Appendf(nil, `%s"%08x",%s`, checksumStart, crc32.Checksum(object, castagnoli), object[1:])
}

// verifyChecksum returns errChecksum if a catalog has a checksum that does not fit.
func verifyChecksum(text []byte) error {
	if !bytes.HasPrefix(text, []byte(checksumStart)) {
		return nil
	}
	_, rest, _ := bytes.Cut(text, []byte(","))
	if !bytes.Equal(text, withChecksum(append([]byte("{"), rest...))) {
		return errChecksum
	}
	return nil
}

// errVersion: a later release has written the catalog.
var errVersion = errors.New("unknown format version")

// readCatalog returns the catalog in a directory, an empty one if there is none. If it is damaged or lost, the spare
// copy counts.
func readCatalog(fsys vfs.FS, dir string) (catalog, error) {
	c, err := readCatalogFile(fsys, filepath.Join(dir, catalogName))
	if c.Version != 0 || (errors.Is(err, errVersion) && !errors.Is(err, errChecksum)) {
		return c, err
	}
	_, positionErr := fsys.Lstat(filepath.Join(dir, positionName))
	if err == nil && positionErr != nil {
		return c, nil // if there is a spare copy, version 0.3 has left it
	}
	spare, spareErr := readCatalogFile(fsys, filepath.Join(dir, spareName))
	usable := spare.Version != 0 && spare.namesAllDeltas(fsys, dir)
	ofLaterRelease := err != nil && errors.Is(spareErr, errVersion)
	if usable || ofLaterRelease {
		return spare, spareErr
	}
	return c, err
}

// namesAllDeltas reports whether the directories of the catalog have no further delta. Version 0.3 adds deltas without
// writing the spare copy.
func (c *catalog) namesAllDeltas(fsys vfs.FS, stateDir string) bool {
	dirs, named := map[string]bool{stateDir: true}, make(map[string]bool)
	for _, p := range c.Periods {
		dirs[cmp.Or(p.Dir, stateDir)], named[fileName(p.ID, oldSuffix)] = true, true
	}
	for dir := range dirs {
		entries, err := fsys.ReadDir(dir)
		if err != nil || slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return filepath.Ext(e.Name()) == "."+oldSuffix && !named[e.Name()] }) {
			return false
		}
	}
	return true
}

// spareDiffers reports whether the two copies of the catalog differ.
func (s *Store) spareDiffers() bool {
	read := func(name string) []byte {
		b, _ := vfs.ReadFile(s.cfg.FS, filepath.Join(s.cfg.StateDir, name), maxCatalog) // an unreadable copy counts as empty
		return b
	}
	return !bytes.Equal(read(catalogName), read(spareName))
}

// readCatalogFile returns the catalog in a file, an empty one if the file is missing.
func readCatalogFile(fsys vfs.FS, path string) (c catalog, err error) {
	b, err := vfs.ReadFile(fsys, path, maxCatalog)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &c)
	}
	if err == nil || c.Version > listVersion { // a later version can give a key another type
		err = errors.Join(c.check(), verifyChecksum(b))
	}
	if err != nil {
		return catalog{}, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

// check returns an error unless the parts of the catalog fit together. It fills in Info.At.
func (c *catalog) check() (err error) {
	if c.Version < firstVersion {
		return errors.New("it has no version")
	}
	if c.Version > listVersion {
		return fmt.Errorf("%w %d, this marsd knows %d to %d", errVersion, c.Version, firstVersion, listVersion)
	}
	for i, p := range c.Periods {
		follows := i == 0 || (p.ID > c.Periods[i-1].ID && p.Size >= c.Periods[i-1].Size)
		if p.ID == 0 || p.Size <= 0 || !follows {
			return fmt.Errorf("delta %d does not follow the one before it", p.ID)
		}
	}
	var last uint64
	for i := range c.Snapshots {
		r := &c.Snapshots[i]
		if r.At, err = logrecord.ParsePosition(r.Position); err != nil {
			return err
		}
		if r.Ended != "" {
			continue
		}
		k, found := slices.BinarySearchFunc(c.Periods, r.Period, func(p delta, id uint64) int { return cmp.Compare(p.ID, id) })
		fits := found && r.Period >= last && r.Size >= c.Periods[k].Size
		if fits && r.ID == 0 { // it does not share the delta of another snapshot
			fits = r.Period != last && r.Size == c.Periods[k].Size
		}
		if !fits {
			return fmt.Errorf("snapshot %q has no delta", r.Name)
		}
		last = r.Period
	}
	return nil
}
