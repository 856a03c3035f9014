package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
)

// directory is a Store with a file for each object.
type directory struct {
	fs    vfs.FS
	root  string
	now   func() time.Time
	stuck atomic.Int32 // calls that were given up, and still hold a thread
}

const maxStuck = 32

// call runs file operations that transfer so many bytes. If the mount hangs, it returns without them.
func call[T any](ctx context.Context, d *directory, bytes int, operations func() (T, error)) (none T, _ error) {
	hangs := fmt.Errorf("%s does not answer in time", d.root)
	if d.stuck.Load() >= maxStuck || ctx.Err() != nil {
		return none, cmp.Or(context.Cause(ctx), hangs)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeLimit(bytes), hangs)
	defer cancel()
	var result T
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		result, err = operations()
	}()
	if late := wait.For(ctx, done); late != nil {
		d.stuck.Add(1)
		go func() { <-done; d.stuck.Add(-1) }()
		return none, late
	}
	return result, err
}

// do is call for operations without a result.
func (d *directory) do(ctx context.Context, bytes int, operations func() error) error {
	_, err := call(ctx, d, bytes, func() (any, error) { return nil, operations() })
	return err
}

func (d *directory) path(name string) string { return filepath.Join(d.root, name) }

func (d *directory) Create(ctx context.Context) error {
	if err := d.Check(ctx); !errors.Is(err, ErrNoArchive) {
		return err
	}
	err := d.do(ctx, 0, func() error {
		return cmp.Or(d.makeDir(d.root), vfs.WriteFile(d.fs, d.path(markerName), []byte(markerText), true))
	})
	if err != nil && d.Check(ctx) == nil { // another resource was faster
		return nil
	}
	return err
}

// makeDir creates a directory and its parents durably.
func (d *directory) makeDir(dir string) error {
	if _, err := d.fs.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := d.makeDir(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := d.fs.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return d.fs.SyncDir(filepath.Dir(dir))
}

func (d *directory) Check(ctx context.Context) error {
	_, err := call(ctx, d, 0, func() (fs.FileInfo, error) { return d.fs.Lstat(d.path(markerName)) })
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s %w: the file %s is missing, perhaps with a whole mount", d.root, ErrNoArchive, markerName)
	}
	return err
}

var errNoLocks = errors.New("a directory cannot lock objects")

func (d *directory) Put(ctx context.Context, name string, data []byte, lockedUntil time.Time) error {
	if !lockedUntil.IsZero() {
		return errNoLocks
	}
	if err := d.Check(ctx); err != nil {
		return err
	}
	return d.do(ctx, len(data), func() error {
		err := vfs.WriteFile(d.fs, d.path(name), data, true)
		// An earlier attempt can have made the directories, and failed before their sync.
		for dir := filepath.Dir(name); dir != "." && err == nil; dir = filepath.Dir(dir) {
			err = d.fs.SyncDir(d.path(filepath.Dir(dir)))
		}
		return err
	})
}

func (d *directory) Read(ctx context.Context, o Object, p []byte, off int64) error {
	return d.do(ctx, len(p), func() error {
		f, err := d.fs.OpenFile(d.path(o.Name), os.O_RDONLY, 0)
		if err != nil {
			return err
		}
		defer f.Close()
		if n, err := f.ReadAt(p, off); n < len(p) {
			return err
		}
		return nil
	})
}

func (d *directory) Dirs(ctx context.Context) (names []string, err error) {
	entries, err := call(ctx, d, 0, func() ([]fs.DirEntry, error) { return d.fs.ReadDir(d.root) })
	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names, err
}

func (d *directory) List(ctx context.Context, dir string) ([]Object, time.Time, error) {
	list, err := call(ctx, d, listBytes, func() ([]Object, error) { return d.appendFiles(nil, dir) })
	return list, d.now(), err
}

func (d *directory) appendFiles(list []Object, dir string) ([]Object, error) {
	entries, err := d.fs.ReadDir(d.path(dir))
	for _, e := range entries {
		var info fs.FileInfo
		if name := dir + "/" + e.Name(); e.IsDir() {
			list, err = d.appendFiles(list, name)
		} else if info, err = d.fs.Lstat(d.path(name)); err == nil && info.Mode().IsRegular() {
			list = append(list, Object{Name: name, Size: info.Size(), Stored: info.ModTime()})
		}
		if err = unlessMissing(err); err != nil || len(list) > MaxObjects {
			return nil, cmp.Or(err, errTooMany)
		}
	}
	return list, unlessMissing(err)
}

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// IsUnfinished reports whether an object is the file of a Put that runs, or was interrupted.
func (o Object) IsUnfinished() bool { return strings.HasPrefix(filepath.Base(o.Name), ".tmp-") }

func (d *directory) Delete(ctx context.Context, o Object) error {
	return d.do(ctx, 0, func() error { return unlessMissing(d.fs.Remove(d.path(o.Name))) })
}

func (d *directory) Lock(context.Context, Object, time.Time) error { return errNoLocks }

func (d *directory) Close() {}
