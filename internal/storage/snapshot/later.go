package snapshot

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"mars/internal/format/logrecord"
	"mars/internal/sys/vfs"
)

// A Store leaves the files of a later release as they are, and takes no snapshot beside them. That release opens them
// again if the disk has not changed meanwhile.

// interimName is the catalog that a Store writes beside one of a later release. It has no deltas, but the retention and
// an unfinished rollback.
const interimName = "snapshots-interim"

// keepLaterVersion gets the result of readCatalog, and returns the catalog that the Store uses. change is held.
func (s *Store) keepLaterVersion(c catalog, err error) (catalog, error) {
	path, interim := filepath.Join(s.cfg.StateDir, catalogName), filepath.Join(s.cfg.StateDir, interimName)
	if errors.Is(err, errVersion) {
		s.later = fmt.Errorf("%w; the files stay, and the later release opens them until the disk gets a new log position; "+
			"to discard them, remove that file and reload marsd", err)
		s.cfg.Log.Error("cannot open the snapshots; their files stay", "error", s.later)
		c, err = readCatalogFile(s.cfg.FS, interim)
		if c.Version == 0 {
			c.adoptRewind(s.readLeniently(path))
		}
		return c, err
	}
	meanwhile, _ := readCatalogFile(s.cfg.FS, interim) // a damaged one says nothing
	if meanwhile.Version == 0 || err != nil {
		return c, err
	}
	c.adoptRewind(meanwhile)
	if c.Version == 0 { // the user has removed the catalog of the later release
		c = meanwhile
	}
	if s.writeCatalogAs(c, spareName, catalogName) == nil {
		_ = s.removeStateFile(interimName) // the next Open tries again
	}
	return c, nil
}

// readLeniently returns those parts of a catalog of a later release that have known keys and types.
func (s *Store) readLeniently(path string) (c catalog) {
	b, _ := vfs.ReadFile(s.cfg.FS, path, maxCatalog) // readCatalog has just read it
	_ = json.Unmarshal(b, &c)
	return c
}

// adoptRewind gives c an unfinished rollback exactly if a more recent catalog has one. That rollback cannot be undone
// here.
func (c *catalog) adoptRewind(recent catalog) {
	isRewind := func(r record) bool { return r.Name == rewindName }
	switch i := slices.IndexFunc(recent.Snapshots, isRewind); {
	case i < 0:
		c.Snapshots = slices.DeleteFunc(c.Snapshots, isRewind)
	case !slices.ContainsFunc(c.Snapshots, isRewind):
		r := recent.Snapshots[i]
		r.At, _ = logrecord.ParsePosition(r.Position) // only an undo needs it
		r.Ended, r.Detail = ByFileError, "another release has begun the rollback"
		c.Snapshots = append(c.Snapshots, r)
	}
}

// beforeUnsavedWrite makes sure that no later Open finds a live snapshot, because the disk is going to change while
// this Store has none. change is held.
func (s *Store) beforeUnsavedWrite() error {
	if s.later != nil && !s.disowned {
		if err := s.removeStateFile(positionName); err != nil {
			return err
		}
		s.disowned = true
	}
	return s.storeIfStale()
}
