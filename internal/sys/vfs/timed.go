package vfs

import (
	"bytes"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"mars/internal/sys/wait"
)

// This file limits how long a caller waits for a directory whose file system can hang.
//
// An operation that has failed by the limit goes on in the background, on its own copy of the data. Until it has ended,
// further operations fail at once, so it cannot overwrite what they would write.

// timedFS has no limit for links and renames.
type timedFS struct {
	FS
	dir   string
	limit time.Duration
	calls wait.CallTimeout
}

// NewTimed returns a file layer whose operations on dir, on its parent and below dir fail after a time limit. While expires
// returns false, they wait longer.
func NewTimed(fsys FS, dir string, limit time.Duration, expires func() bool) FS {
	return &timedFS{FS: fsys, dir: filepath.Clean(dir), limit: limit, calls: wait.CallTimeout{Expires: expires}}
}

func (t *timedFS) covers(name string) bool {
	return strings.HasPrefix(name+"/", t.dir+"/") || name == filepath.Dir(t.dir)
}

func (t *timedFS) errTimeout() error {
	return fmt.Errorf("%s has not answered for %v: %w", t.dir, t.limit, syscall.EIO)
}

// call returns the result of an operation on a path, or fails by the limit.
func call[T any](t *timedFS, name string, op func() (T, error)) (T, error) {
	if !t.covers(name) {
		return op()
	}
	var zero, result T
	var err error
	returned := t.calls.Do(t.limit, func() { result, err = op() })
	if !returned {
		return zero, t.errTimeout()
	}
	return result, err
}

// do runs an operation that has no result, with the same limit.
func (t *timedFS) do(name string, op func() error) error {
	_, err := call(t, name, func() (struct{}, error) { return struct{}{}, op() })
	return err
}

func (t *timedFS) Remove(name string) error {
	return t.do(name, func() error { return t.FS.Remove(name) })
}
func (t *timedFS) SyncDir(name string) error {
	return t.do(name, func() error { return t.FS.SyncDir(name) })
}

func (t *timedFS) Mkdir(name string, perm fs.FileMode) error {
	return t.do(name, func() error { return t.FS.Mkdir(name, perm) })
}

func (t *timedFS) Lstat(name string) (fs.FileInfo, error) {
	return call(t, name, func() (fs.FileInfo, error) { return t.FS.Lstat(name) })
}

func (t *timedFS) ReadDir(name string) ([]fs.DirEntry, error) {
	return call(t, name, func() ([]fs.DirEntry, error) { return t.FS.ReadDir(name) })
}

func (t *timedFS) FreeSpace(name string) (free, total int64, err error) {
	both, err := call(t, name, func() (both [2]int64, err error) {
		both[0], both[1], err = t.FS.FreeSpace(name)
		return both, err
	})
	return both[0], both[1], err
}

func (t *timedFS) OpenFile(name string, flag int, perm fs.FileMode) (File, error) {
	f, err := call(t, name, func() (File, error) { return t.FS.OpenFile(name, flag, perm) })
	if err != nil || !t.covers(name) {
		return f, err
	}
	if fd, ok := f.(Fd); ok {
		return kernelFile{file{t, f, name}, fd}, nil
	}
	return file{t, f, name}, nil
}

// file is a file below the directory. If its Close fails by the limit, the garbage collector closes it.
type file struct {
	t    *timedFS
	f    File
	name string
}

// kernelFile is a file with a descriptor. System calls on that have no limit.
type kernelFile struct {
	file
	fd Fd
}

func (f kernelFile) Fd() uintptr { return f.fd.Fd() }

func (f file) ReadAt(p []byte, off int64) (int, error) {
	own := make([]byte, len(p))
	n, err := call(f.t, f.name, func() (int, error) { return f.f.ReadAt(own, off) })
	return copy(p, own[:n]), err
}

func (f file) WritevAt(bufs [][]byte, off int64) (int, error) {
	own := bytes.Join(bufs, nil)
	return call(f.t, f.name, func() (int, error) { return f.f.WriteAt(own, off) })
}

func (f file) WriteAt(p []byte, off int64) (int, error) { return f.WritevAt([][]byte{p}, off) }
func (f file) Truncate(size int64) error {
	return f.t.do(f.name, func() error { return f.f.Truncate(size) })
}
func (f file) Datasync() error      { return f.t.do(f.name, f.f.Datasync) }
func (f file) Size() (int64, error) { return call(f.t, f.name, f.f.Size) }
func (f file) Close() error         { return f.t.do(f.name, f.f.Close) }
