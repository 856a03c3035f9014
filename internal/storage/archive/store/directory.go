package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
)

// directory is a Store with a file for each object.
type directory struct {
	fs      vfs.FS
	root    string
	now     func() time.Time
	calls   wait.CallTimeout
	bound   atomic.Pointer[string] // see Bind
	writing sync.Map               // the names of the running calls of Put
}

// maxStuck limits the calls that have timed out, because each still holds a thread.
const maxStuck = 32

// call runs file operations that transfer so many bytes. If the mount hangs, it returns without them.
func call[T any](ctx context.Context, d *directory, bytes int, operations func() (T, error)) (none T, _ error) {
	var result T
	var err error
	returned := d.calls.DoContext(ctx, timeLimit(bytes), func() { result, err = operations() })
	if !returned {
		if ctx.Err() != nil {
			return none, context.Cause(ctx)
		}
		return none, d.late()
	}
	return result, fileError(err)
}

func (d *directory) late() error {
	return classify(fmt.Errorf("%s does not answer in time", d.root), errUnreachable)
}

// do runs file operations that have no result, with the time limit of call.
func (d *directory) do(ctx context.Context, bytes int, operations func() error) error {
	_, err := call(ctx, d, bytes, func() (any, error) { return nil, operations() })
	return err
}

func (d *directory) path(name string) string { return filepath.Join(d.root, name) }

var errNoLocks = errors.New("a directory cannot lock objects")

func (d *directory) Put(ctx context.Context, name string, data []byte, lockedUntil time.Time) error {
	if !lockedUntil.IsZero() {
		return errNoLocks
	}
	if err := d.Check(ctx); err != nil {
		return err
	}
	return d.do(ctx, len(data), func() error {
		if _, hangs := d.writing.LoadOrStore(name, true); hangs { // both would use one temporary file
			return d.late()
		}
		defer d.writing.Delete(name)
		if err := d.makeDir(filepath.Dir(d.path(name))); err != nil {
			return err
		}
		err := vfs.WriteFile(d.fs, d.path(name), data, true)
		// An earlier attempt may have made the directories, and failed before their sync.
		for dir := filepath.Dir(name); dir != "." && err == nil; dir = filepath.Dir(dir) {
			err = d.fs.SyncDir(d.path(filepath.Dir(dir)))
		}
		return err
	})
}

// readChunk is how many bytes one system call reads.
const readChunk = 256 << 10

func (d *directory) Read(ctx context.Context, o Object, p []byte, off int64) error {
	var mu sync.Mutex
	returned := false // a read that has hung must not write to p any more
	defer func() {
		mu.Lock()
		returned = true
		mu.Unlock()
	}()
	return d.do(ctx, len(p), func() error {
		f, err := d.fs.OpenFile(d.path(o.Name), os.O_RDONLY, 0)
		if err != nil {
			return d.readError(o.Name, err)
		}
		defer f.Close()
		buffer := make([]byte, min(len(p), readChunk))
		for part := range slices.Chunk(p, readChunk) {
			if n, err := f.ReadAt(buffer[:len(part)], off); n < len(part) {
				return d.readError(o.Name, err)
			}
			mu.Lock()
			if !returned {
				copy(part, buffer)
			}
			mu.Unlock()
			off += int64(len(part))
		}
		return nil
	})
}

// readError tells the fault of one file from that of the whole mount.
func (d *directory) readError(name string, err error) error {
	top, _, _ := strings.Cut(name, "/")
	_, noMarker := d.fs.Lstat(d.path(markerName))
	switch _, noDir := d.fs.Lstat(d.path(top)); {
	case noMarker != nil && noDir != nil:
		return classify(fmt.Errorf("%s is not available: %v", d.root, noDir), errUnreachable)
	case errors.Is(err, io.EOF):
		return errShort
	case isAny(err, syscall.EIO, syscall.EUCLEAN, syscall.EBADMSG, syscall.EISDIR, fs.ErrPermission):
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return err
}

func (d *directory) Dirs(ctx context.Context) ([]string, error) { return topDirs(ctx, d) }

func (d *directory) List(ctx context.Context, dir string) ([]Object, time.Time, error) {
	return d.Select(ctx, Query{Prefix: dir + "/"})
}

func (d *directory) Select(ctx context.Context, q Query) ([]Object, time.Time, error) {
	dir, _ := filepath.Split(q.Prefix)
	list, err := call(ctx, d, listBytes, func() ([]Object, error) { return d.appendFiles(nil, dir, q) })
	return list, d.now(), err
}

// appendFiles appends the matches in a directory, whose name is empty or ends with a slash.
func (d *directory) appendFiles(list []Object, dir string, q Query) ([]Object, error) {
	names, err := d.names(dir, q.Prefix)
	for _, name := range names {
		switch isDir := strings.HasSuffix(name, "/"); {
		case q.Limit > 0 && len(list) >= q.Limit:
			return list, nil
		case isDir && !q.Shallow && (name > q.After || strings.HasPrefix(q.After, name)):
			list, err = d.appendFiles(list, name, q)
		case name <= q.After:
		case isDir:
			list = append(list, Object{Name: name})
		default:
			list, err = d.appendFile(list, name)
		}
		if err != nil {
			return nil, err
		}
		if len(list) > MaxObjects {
			return nil, errTooMany
		}
	}
	return list, err
}

// names returns the sorted entries of a directory that have a prefix. It leaves out the directories of file servers, such as
// .snapshot and @eaDir, which can be closed or endless.
func (d *directory) names(dir, prefix string) (names []string, _ error) {
	entries, err := d.fs.ReadDir(d.path(dir))
	if err != nil {
		return nil, unlessMissing(err)
	}
	for _, e := range entries {
		switch name := dir + e.Name(); {
		case !strings.HasPrefix(name, prefix):
		case !e.IsDir():
			names = append(names, name)
		case !strings.ContainsAny(e.Name()[:1], ".@#$~") && e.Name() != "lost+found":
			names = append(names, name+"/")
		}
	}
	slices.Sort(names)
	return names, nil
}

func (d *directory) appendFile(list []Object, name string) ([]Object, error) {
	info, err := d.fs.Lstat(d.path(name))
	if err != nil && errors.Is(d.readError(name, err), ErrUnreadable) {
		if info, err = d.fs.Lstat(d.path(name)); err != nil { // a damaged inode counts as an empty object
			return append(list, Object{Name: name, Stored: d.now()}), nil
		}
	}
	if err == nil && info.Mode().IsRegular() {
		list = append(list, Object{Name: name, Size: info.Size(), Stored: info.ModTime()})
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
	if d.bound.Load() != nil {
		if err := d.Check(ctx); err != nil {
			return err
		}
	}
	return d.do(ctx, 0, func() error {
		err := unlessMissing(d.fs.Remove(d.path(o.Name)))
		// Empty directories go, too. Those of the two upper levels stay, because a Put can be about to use them.
		for dir := filepath.Dir(o.Name); strings.Count(dir, "/") > 1 && d.fs.Remove(d.path(dir)) == nil; {
			dir = filepath.Dir(dir)
		}
		return err
	})
}

func (d *directory) Lock(context.Context, Object, time.Time) error { return errNoLocks }

func (d *directory) Close() {}
