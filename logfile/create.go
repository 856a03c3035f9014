package logfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"mars/internal/format/logrecord"
	"mars/internal/sys/vfs"
)

// tombstoneTarget is the target of the symlink that replaces a deleted logfile.
const tombstoneTarget = ".deleted"

// filePerm is the mode of logfiles, which have the content of the device.
const filePerm = 0o600

// createFile opens a new logfile, or an existing empty one. It replaces a tombstone of the same name atomically: the
// caller has decided that the deletion does not count any more. The name is durable when createFile returns.
func createFile(fsys vfs.FS, dir string, name Name) (vfs.File, error) {
	if err := logrecord.CheckName(name); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, name.String())
	f, err := fsys.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, filePerm)
	if errors.Is(err, fs.ErrExist) {
		f, err = replaceFile(fsys, dir, name)
	}
	if err != nil {
		return nil, fmt.Errorf("create %s: %w", name, err)
	}
	size, err := f.Size()
	switch {
	case err != nil:
	case size != 0:
		err = fmt.Errorf("%d bytes from an earlier run; take the next serial number: %w", size, errNotEmpty)
	default:
		if err = f.Datasync(); err == nil {
			err = fsys.SyncDir(dir)
		}
	}
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("create %s: %w", name, err)
	}
	return f, nil
}

// replaceFile opens an existing regular file, or replaces a tombstone by a new file.
func replaceFile(fsys vfs.FS, dir string, name Name) (vfs.File, error) {
	path := filepath.Join(dir, name.String())
	st, err := fsys.Lstat(path)
	if err != nil {
		return nil, err
	}
	switch {
	case st.Mode().IsRegular():
		return fsys.OpenFile(path, os.O_RDWR, filePerm)
	case st.Mode()&fs.ModeSymlink == 0:
		return nil, &fs.PathError{Op: "create", Path: path, Err: fmt.Errorf("a %v is in the way", st.Mode().Type())}
	}
	target, err := fsys.Readlink(path)
	if err != nil {
		return nil, err
	}
	if target != tombstoneTarget {
		return nil, &fs.PathError{Op: "create", Path: path, Err: fmt.Errorf("a symlink to %q is in the way", target)}
	}
	f, err := makeTemp(fsys, dir, name)
	if err != nil {
		return nil, err
	}
	if err := fsys.Rename(tempPath(dir, name), path); err != nil {
		f.Close()
		fsys.Remove(tempPath(dir, name))
		return nil, err
	}
	return f, nil
}

// tempPath is the path of a new logfile until it is renamed. No reader takes it for a log.
func tempPath(dir string, name Name) string { return filepath.Join(dir, tempPrefix+name.String()) }

const tempPrefix = ".tmp-"

// RemoveUnnamed removes the logs of host that were never renamed from their temporary path, because the process ended
// while it filled them (WriterOptions.Begin).
func (c *Chain) RemoveUnnamed(host string) error {
	c.createMu.Lock() // waits for one that is being filled
	defer c.createMu.Unlock()
	entries, err := c.fs.ReadDir(c.dir)
	for _, e := range entries {
		file, ok := strings.CutPrefix(e.Name(), tempPrefix)
		if name, perr := ParseName(file); ok && perr == nil && name.Host == host {
			err = errors.Join(err, c.fs.Remove(tempPath(c.dir, name)))
		}
	}
	return err
}

func makeTemp(fsys vfs.FS, dir string, name Name) (vfs.File, error) {
	if err := fsys.Remove(tempPath(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return fsys.OpenFile(tempPath(dir, name), os.O_RDWR|os.O_CREATE|os.O_EXCL, filePerm)
}
