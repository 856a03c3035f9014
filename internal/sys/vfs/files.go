package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// WriteFile replaces a file, and creates its directory and the parent of that if they are missing. Without durable,
// the file can be missing or truncated after a power failure.
func WriteFile(fsys FS, file string, b []byte, durable bool) error {
	dir := filepath.Dir(file)
	for _, d := range []string{filepath.Dir(dir), dir} {
		err := fsys.Mkdir(d, 0o700)
		if errors.Is(err, fs.ErrExist) {
			continue
		}
		if err == nil && durable {
			err = fsys.SyncDir(filepath.Dir(d))
		}
		if err != nil {
			return err
		}
	}
	tmp := filepath.Join(dir, ".tmp-"+filepath.Base(file))
	f, err := fsys.OpenFile(tmp, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, 0)
	if err == nil && durable {
		err = f.Datasync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, fsys.Remove(tmp))
	}
	if err := fsys.Rename(tmp, file); err != nil || !durable {
		return err
	}
	return fsys.SyncDir(dir)
}

// ReadFile reads at most limit bytes of a file.
func ReadFile(fsys FS, file string, limit int64) ([]byte, error) {
	f, err := fsys.OpenFile(file, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	size, err := f.Size()
	b := make([]byte, min(size, limit))
	if err == nil {
		var n int
		n, err = f.ReadAt(b, 0)
		b = b[:n]
	}
	readFailed := err != nil && !errors.Is(err, io.EOF)
	closeErr := f.Close()
	if readFailed || closeErr != nil {
		return nil, errors.Join(err, closeErr)
	}
	return b, nil
}

// RemoveDurably removes a file and syncs its directory, which needs no space. A missing file or directory is no error.
func RemoveDurably(fsys FS, file string) error {
	gone := func(err error) bool {
		return err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
	}
	err := fsys.Remove(file)
	if gone(err) {
		err = fsys.SyncDir(filepath.Dir(file))
	}
	if gone(err) {
		return nil
	}
	return err
}
