package local

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"

	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// maxLastValid bounds the size of the file of last valid values.
const maxLastValid = 16 << 20

// lastValid is what a link was before it broke. With the stamp of the broken link, a finished order would count as new.
type lastValid struct {
	Value string `json:"value"`
	Stamp int64  `json:"stamp"`
}

// KeepIn makes the last valid values outlast a restart. The file exists only while a link is broken. Call it before Clean.
func (v *Filter) KeepIn(fsys vfs.FS, file string) { v.fs, v.file = fsys, file }

// load returns the entries that an earlier marsd has stored for links that are still broken.
func (v *Filter) load(s *symlinktree.Snapshot) map[string]symlinktree.Entry {
	good := make(map[string]symlinktree.Entry)
	if v.fs == nil {
		return good
	}
	b, err := vfs.ReadFile(v.fs, v.file, maxLastValid)
	if err == nil {
		err = json.Unmarshal(b, &v.stored)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		v.Log.Warn("cannot read the last valid values of broken links", logkey.Path, v.file, logkey.Err, err)
	}
	for path, old := range v.stored {
		if now, ok := s.Get(path); ok && symlinktree.CheckValue(path, now) != nil && symlinktree.CheckValue(path, old.Value) == nil {
			good[path] = symlinktree.Entry{Path: path, Value: old.Value, Stamp: symlinktree.Stamp(old.Stamp)}
		}
	}
	return good
}

// store writes the last valid values if they have changed. After a failure it waits for the next change.
func (v *Filter) store(s *symlinktree.Snapshot) {
	if v.fs == nil || len(v.good)+len(v.stored) == 0 {
		return
	}
	values := make(map[string]lastValid)
	for path, e := range v.good {
		if _, ok := s.Get(path); ok { // the file must not bring a removed directory back
			values[path] = lastValid{e.Value, int64(e.Stamp)}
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
