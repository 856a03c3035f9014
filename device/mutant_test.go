package device

import (
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/logfile"
)

// mutant is a file layer with one deliberate fault, for negative controls. It acts like an engine that breaks a rule.
type mutant struct {
	journal      func(*memCheckpointer) PositionStore
	announceLate bool // the gap is announced only after writes have bypassed the log

	lazy   string      // prefix of the path of files whose syncs do nothing
	from   atomic.Bool // lazy has an effect only while this is true
	late   bool        // writes to the disk are held back until release
	second string      // path of a file of which every second write is lost
	writes int

	mu   sync.Mutex
	held []func()
}

// pass lets later writes through. Those held back stay so.
func (m *mutant) pass() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.late = false
}

// release carries out the writes that were held back.
func (m *mutant) release() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, write := range m.held {
		write()
	}
	m.held = nil
}

// hold keeps a write to the disk for release, if late is set. m.mu is held.
func (f *mutantFile) hold(p []byte, off int64) (held bool) {
	if held = f.m.late && f.name == diskPath; held {
		p = slices.Clone(p)
		f.m.held = append(f.m.held, func() { f.File.WriteAt(p, off) })
	}
	return held
}

type mutantFS struct {
	*crashfs.FS
	m *mutant
}

func (f mutantFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	file, err := f.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return &mutantFile{File: file, name: name, m: f.m, creates: flag&os.O_CREATE != 0}, nil
}

type mutantFile struct {
	vfs.File
	name    string
	m       *mutant
	creates bool
}

func (f *mutantFile) Datasync() error {
	if l := f.m.lazy; l != "" && strings.HasPrefix(f.name, l) && f.m.from.Load() && !(f.creates && l == writtenPath) {
		return nil
	}
	return f.File.Datasync()
}

func (f *mutantFile) WriteAt(p []byte, off int64) (int, error) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if f.name == f.m.second {
		f.m.writes++
		if f.m.writes%2 == 0 {
			return len(p), nil
		}
	}
	if f.hold(p, off) {
		return len(p), nil
	}
	return f.File.WriteAt(p, off)
}

func (f *mutantFile) WritevAt(bufs [][]byte, off int64) (int, error) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if p := slices.Concat(bufs...); f.hold(p, off) {
		return len(p), nil
	}
	return f.File.WritevAt(bufs, off)
}

// silentCheckpointer does not announce dirty zones.
type silentCheckpointer struct{ *memCheckpointer }

func (silentCheckpointer) Dirty(logfile.Name, int64, int64) error { return nil }

// hastyCheckpointer publishes the new position before the data is on the disk.
type hastyCheckpointer struct{ *memCheckpointer }

func (j hastyCheckpointer) Dirty(log logfile.Name, min, end int64) error {
	if err := j.memCheckpointer.Dirty(log, min, end); err != nil {
		return err
	}
	return j.memCheckpointer.Checkpoint(log, end, end)
}
