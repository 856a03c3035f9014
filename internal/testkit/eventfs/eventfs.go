// Package eventfs is a file layer for tests in which no power fails. It works on real files, reports its own changes
// (vfs.Notifier), and does not sync directories. Unlike the events of the kernel, its events arrive in fake time, so a
// tree on it needs no polling. Changes that bypass the layer cause no events.
package eventfs

import (
	"io/fs"
	"slices"
	"sync"
	"time"

	"mars/internal/sys/vfs"
)

// FS is the file layer. All methods may be called concurrently.
type FS struct {
	vfs.FS

	mu        sync.Mutex
	listeners []*func(name string)
}

// New returns a file layer without listeners.
func New() *FS { return &FS{FS: vfs.OS} }

// Notify implements vfs.Notifier.
func (f *FS) Notify(changed func(name string)) (stop func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.listeners = append(f.listeners, &changed)
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.listeners = slices.DeleteFunc(f.listeners, func(l *func(string)) bool { return l == &changed })
	}
}

// report tells the listeners about the names if err is nil, and returns err.
func (f *FS) report(err error, names ...string) error {
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, changed := range f.listeners {
		for _, name := range names {
			(*changed)(name)
		}
	}
	return nil
}

// Mkdir implements vfs.FS.
func (f *FS) Mkdir(name string, perm fs.FileMode) error {
	return f.report(f.FS.Mkdir(name, perm), name)
}

// Remove implements vfs.FS.
func (f *FS) Remove(name string) error { return f.report(f.FS.Remove(name), name) }

// Rename implements vfs.FS.
func (f *FS) Rename(from, to string) error { return f.report(f.FS.Rename(from, to), from, to) }

// Symlink implements vfs.FS.
func (f *FS) Symlink(target, name string, mtime time.Time) error {
	return f.report(f.FS.Symlink(target, name, mtime), name)
}

// Exchange implements vfs.Exchanger.
func (f *FS) Exchange(a, b string) error { return f.report(f.FS.(vfs.Exchanger).Exchange(a, b), a, b) }

// RenameNoReplace implements vfs.Exchanger.
func (f *FS) RenameNoReplace(from, to string) error {
	return f.report(f.FS.(vfs.Exchanger).RenameNoReplace(from, to), from, to)
}

// TouchLink implements vfs.Toucher.
func (f *FS) TouchLink(name string, mtime time.Time) error {
	return f.report(f.FS.(vfs.Toucher).TouchLink(name, mtime), name)
}

// SyncDir does nothing.
func (f *FS) SyncDir(string) error { return nil }
