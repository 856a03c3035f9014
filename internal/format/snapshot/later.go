package snapshot

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"

	"mars/internal/sys/vfs"
)

// A Store leaves the files of a later release as they are, and takes no snapshot beside them. That release opens them
// again if the disk has not changed meanwhile.

// interimName is the catalog that a Store writes beside one of a later release. It has no periods, but the retention
// and an unfinished rewind.
const interimName = "snapshots-interim"

// keepLaterVersion gets the result of readCatalog, and returns the catalog that the Store uses. change is held.
func (s *Store) keepLaterVersion(c catalog, err error) (catalog, error) {
	path, interim := filepath.Join(s.cfg.StateDir, catalogName), filepath.Join(s.cfg.StateDir, interimName)
	if errors.Is(err, errVersion) {
		s.later = fmt.Errorf("%w; install the later release again, or give up its snapshots: remove that file and reload marsd", err)
		s.cfg.Log.Error("cannot open the snapshots; their files stay", "error", s.later)
		return readCatalogFile(s.cfg.FS, interim)
	}
	if _, missing := s.cfg.FS.Lstat(interim); missing != nil {
		return c, err
	}
	if err == nil && c.Version == 0 && s.cfg.FS.Rename(interim, path) == nil { // the snapshots were given up
		return readCatalogFile(s.cfg.FS, path)
	}
	_ = s.removeStateFile(interimName) // the next Open tries again
	return c, err
}

func (s *Store) writeInterim() error {
	b, err := json.MarshalIndent(s.catalog(), "", "\t")
	if err != nil {
		return err
	}
	return vfs.WriteFile(s.cfg.FS, filepath.Join(s.cfg.StateDir, interimName), append(b, '\n'), true)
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
