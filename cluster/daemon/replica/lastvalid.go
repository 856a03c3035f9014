package replica

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"

	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// maxLastValid bounds the size of the file of last valid values.
const maxLastValid = 16 << 20

// lastValid is the entry that a link had before it broke. It keeps the old stamp, because with the stamp of the broken
// link a finished request would count as new.
type lastValid struct {
	Value  string   `json:"value"`
	Stamp  int64    `json:"stamp"`
	Broken breakage `json:"broken"`
}

// breakage records what has replaced a valid link. If marsd finds something else after a restart, the link can have had
// other values meanwhile.
type breakage struct {
	Value string `json:"value"` // "": it is no link
	Stamp int64  `json:"stamp"`
}

// breakageAt returns what is at a path. It returns false if nothing is there, because the stored values must not bring
// a removed directory back.
func (v *Filter) breakageAt(s *symlinktree.Snapshot, path string) (breakage, bool) {
	if e, ok := s.Entry(path); ok {
		return breakage{e.Value, int64(e.Stamp)}, !e.IsDeleted() && symlinktree.CheckValue(path, e.Value) != nil
	}
	info, err := v.fs.Lstat(filepath.Join(v.root, path))
	if err != nil {
		return breakage{}, false
	}
	return breakage{Stamp: info.ModTime().UnixNano()}, true
}

// KeepIn makes the last valid values outlast a restart. The file, a path in the tree at root, exists only while a link is
// broken. Call it before Clean.
func (v *Filter) KeepIn(fsys vfs.FS, root, file string) {
	v.fs = fsys
	v.root = root
	v.file = filepath.Join(root, file)
}

// load restores the entries that an earlier marsd has stored for links that are still broken.
func (v *Filter) load(s *symlinktree.Snapshot) {
	if v.fs == nil {
		return
	}
	b, err := vfs.ReadFile(v.fs, v.file, maxLastValid)
	if err == nil {
		err = json.Unmarshal(b, &v.stored)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		v.Log.Warn("cannot read the last valid values of broken links", logkey.Path, v.file, logkey.Err, err)
	}
	for path, old := range v.stored {
		if now, ok := v.breakageAt(s, path); ok && now == old.Broken && symlinktree.CheckValue(path, old.Value) == nil {
			v.good[path] = symlinktree.Entry{Path: path, Value: old.Value, Stamp: symlinktree.Stamp(old.Stamp)}
			if now.Value == "" { // compare finds the others
				v.markBroken(path, noLink, v.good[path], true)
			}
		}
	}
}

// store writes the last valid values if they have changed. After a failure it waits for the next change.
func (v *Filter) store(s *symlinktree.Snapshot) {
	if v.fs == nil || len(v.good)+len(v.stored) == 0 {
		return
	}
	values := make(map[string]lastValid)
	for path, e := range v.good {
		if now, ok := v.breakageAt(s, path); ok {
			values[path] = lastValid{e.Value, int64(e.Stamp), now}
		}
	}
	if maps.Equal(values, v.stored) {
		return
	}
	v.stored = values
	if err := v.writeStored(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		v.Log.Warn("cannot store the last valid values of broken links", logkey.Path, v.file, logkey.Err, err)
	}
}

func (v *Filter) writeStored() error {
	if len(v.stored) == 0 {
		return v.fs.Remove(v.file)
	}
	b, err := json.Marshal(v.stored)
	if err != nil {
		return err
	}
	return vfs.WriteFile(v.fs, v.file, b, true)
}
