package eventlog

import (
	"errors"
	"io/fs"
	"path/filepath"

	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
)

// Dir is the event log of one node.
type Dir struct {
	fs   vfs.FS
	path string
	node string
}

// At returns the event log of the node whose tree is in root. It touches no file. A nil fsys is the real file system.
func At(fsys vfs.FS, root, node string) Dir {
	if fsys == nil {
		fsys = vfs.OS
	}
	return Dir{fs: fsys, path: filepath.Join(root, schema.EventsDir.Of(node).Path), node: node}
}

func (d Dir) inbox() string { return filepath.Join(d.path, "inbox") }

// create makes the directories of the log below the root, but never the root itself.
func (d Dir) create() error {
	for _, dir := range []string{filepath.Dir(d.path), d.path, d.inbox()} {
		if err := d.fs.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}

// list returns the entries of a directory of the log, which need not exist.
func (d Dir) list(dir string) ([]fs.DirEntry, error) {
	entries, err := d.fs.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return entries, err
}

// remove deletes a file, which need not exist.
func (d Dir) remove(path string) error {
	if err := d.fs.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// syncDirs makes a new segment durable, with the directories that create has made.
func (d Dir) syncDirs() error {
	local := filepath.Dir(d.path)
	return errors.Join(d.fs.SyncDir(d.path), d.fs.SyncDir(local), d.fs.SyncDir(filepath.Dir(local)))
}
