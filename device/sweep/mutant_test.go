package sweep

import (
	"context"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"mars/device"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

// mutant is a file layer with one deliberate fault, for negative controls. It acts like a node that breaks a rule.
type mutant struct {
	name      string
	workload  string
	mode      device.Durability
	snapshots bool
	rare      bool // only one of thousands of points shows the mistake, so the short tier does not search for it

	datasync func(m *mutant, f *mutantFile) error
	syncDir  func(m *mutant, fs *crashfs.FS, dir string) error
	keepSize bool // logs are never truncated
	noDirect bool // whole pages of a fetched log stay in memory only
	late     bool // writes to the log return before they are carried out
	dirty    func(log logfile.Name, min, end int64) bool
	recover  func(e *device.Engine, known []logfile.Position) (logfile.Position, int64, error)
	scan     func(*device.Engine, context.Context, []logfile.Position) (isTorn bool, err error)

	run  *run
	mu   sync.Mutex
	owed []func() error
}

func (m *mutant) wrap(fs *crashfs.FS) vfs.FS {
	return &mutantFS{fs, m}
}

// settle carries out the delayed syncs.
func (m *mutant) settle() error {
	m.mu.Lock()
	list := m.owed
	m.owed = nil
	m.mu.Unlock()
	for _, f := range list {
		if err := f(); err != nil {
			return err
		}
	}
	return nil
}

// owe delays the sync of a file until settle, even if the file is closed before that.
func (m *mutant) owe(f *mutantFile) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.owed = append(m.owed, func() error {
		h, err := m.run.fs.OpenFile(f.name, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		defer h.Close()
		return h.Datasync()
	})
}

type mutantFS struct {
	*crashfs.FS
	m *mutant
}

func (f *mutantFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	h, err := f.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return &mutantFile{File: h, name: name, m: f.m}, nil
}

func (f *mutantFS) SyncDir(dir string) error {
	if f.m.syncDir != nil {
		return f.m.syncDir(f.m, f.FS, dir)
	}
	return f.FS.SyncDir(dir)
}

type mutantFile struct {
	vfs.File
	name string
	m    *mutant
}

func (f *mutantFile) isLog() bool { return strings.HasPrefix(path.Base(f.name), "log-") }

func (f *mutantFile) Datasync() error {
	if f.m.datasync != nil {
		return f.m.datasync(f.m, f)
	}
	return f.File.Datasync()
}

func (f *mutantFile) Truncate(size int64) error {
	if f.m.keepSize && f.isLog() {
		return nil
	}
	return f.File.Truncate(size)
}

func (f *mutantFile) WriteAt(p []byte, off int64) (int, error) {
	wholePages := (int(off)|len(p))%os.Getpagesize() == 0
	if f.m.noDirect && f.isLog() && wholePages {
		return len(p), nil
	}
	return f.File.WriteAt(p, off)
}

func (f *mutantFile) WritevAt(bufs [][]byte, off int64) (int, error) {
	if !f.m.late || !f.isLog() {
		return f.File.WritevAt(bufs, off)
	}
	p := slices.Concat(bufs...)
	go func() {
		if h, err := f.m.run.fs.OpenFile(f.name, os.O_RDWR, 0); err == nil {
			h.WriteAt(p, off)
			h.Close()
		}
	}()
	return len(p), nil
}

func skipLog(_ *mutant, f *mutantFile) error {
	if f.isLog() {
		return nil
	}
	return f.File.Datasync()
}

func skipDisk(_ *mutant, f *mutantFile) error {
	if f.name == diskPath {
		return nil
	}
	return f.File.Datasync()
}

// flushLater flushes the disk only after the position has been published.
func flushLater(m *mutant, f *mutantFile) error {
	if f.name == diskPath {
		m.owe(f)
		return nil
	}
	return f.File.Datasync()
}

// rotateFirst does not sync the old log at a rotation until the new one has been synced.
func rotateFirst(m *mutant, f *mutantFile) error {
	if f.isLog() && m.run.s.running("rotate") && !strings.HasSuffix(f.name, logName(m.run.next).String()) {
		m.owe(f)
		return nil
	}
	if err := f.File.Datasync(); err != nil || !f.isLog() {
		return err
	}
	return m.settle()
}

func wrapperMutants() []*mutant {
	return []*mutant{
		{name: "the log is not synced", workload: "mixed", datasync: skipLog},
		{name: "the log is not synced with durability always", workload: "overlap", mode: device.DurabilityAlways, datasync: skipLog},
		{name: "the disk is not flushed", workload: "mixed", datasync: skipDisk},
		{name: "the disk is not flushed by a secondary", workload: "replay", datasync: skipDisk},
		{name: "a directly written log is not synced", workload: "replay-direct", datasync: skipLog},
		{name: "records are replayed from memory that the file lacks", workload: "replay-direct", noDirect: true},
		{name: "only the first disk is flushed", workload: "volumes", datasync: skipDisksOf("wal", "index")},
		{name: "a secondary does not flush the last disk", workload: "replay-volumes", datasync: skipDisksOf("index")},
		{name: "the disk of an added volume is not flushed", workload: "reshape", datasync: skipDisksOf("wal")},
		{name: "the position is published before the disk is flushed", workload: "mixed", datasync: flushLater,
			syncDir: func(m *mutant, fs *crashfs.FS, dir string) error {
				if err := fs.SyncDir(dir); err != nil || dir != resDir {
					return err
				}
				return m.settle()
			}},
		{name: "acknowledged before the write", workload: "mixed", late: true},
		{name: "acknowledged before the write, without flushes", workload: "overlap", mode: device.DurabilityNone, late: true},
		{name: "at a rotation the new log is acknowledged before the old one is durable", workload: "rotate", datasync: rotateFirst},
		{name: "zeros are left after a log when the next one begins", workload: "rotate", mode: device.DurabilityAlways, keepSize: true},
		{name: "the dirty zone is not announced", workload: "overlap", dirty: func(logfile.Name, int64, int64) bool { return true }},
		{name: "the dirty zone is not announced by a secondary", workload: "replay", dirty: func(logfile.Name, int64, int64) bool { return true }},
		{name: "links are not synced", workload: "rotate", syncDir: func(_ *mutant, fs *crashfs.FS, dir string) error {
			if dir == resDir {
				return nil
			}
			return fs.SyncDir(dir)
		}},
		{name: "a torn tail is accepted before a position known to be durable", workload: "mixed",
			recover: func(e *device.Engine, _ []logfile.Position) (logfile.Position, int64, error) {
				return e.RecoverKnown(context.Background(), nil, false)
			}},
		{name: "a scan cuts a torn tail off", workload: "mixed",
			scan: func(e *device.Engine, ctx context.Context, known []logfile.Position) (bool, error) {
				_, torn, err := e.RecoverKnown(ctx, known, false)
				return torn > 0, err
			}},
		{name: "old data of snapshots is not durable", workload: "mixed", snapshots: true, rare: true, datasync: skipOldData},
		{name: "the map of empty ranges is not durable", workload: "zeroes", datasync: skipEmptyMap},
		{name: "recovery is forced", workload: "mixed",
			recover: func(e *device.Engine, known []logfile.Position) (logfile.Position, int64, error) {
				return e.RecoverKnown(context.Background(), known, true)
			}},
	}
}

// Negative control: the sweep finds each of these faults, and logs at which point.
func TestMutants(t *testing.T) {
	seed := testutil.Seed(t)
	for _, m := range wrapperMutants() {
		t.Run(m.name, func(t *testing.T) {
			if m.rare {
				testutil.Long(t)
			}
			t.Parallel()
			m.mustBeFound(t, seed)
		})
	}
}

// With this seed, writeback needs records that the file lacks, and tries again for ever. The sweep ends all the same.
func TestMutantThatNeverDrains(t *testing.T) {
	testutil.Long(t)
	m := &mutant{workload: "replay-direct", noDirect: true}
	m.mustBeFound(t, 1798957455661459223)
}

// mustBeFound sweeps runs with the mutant until one of them shows its fault.
func (m *mutant) mustBeFound(t *testing.T, seed uint64) {
	points := 0
	for round := range uint64(20) {
		for _, meta := range []crashfs.Metadata{crashfs.Unordered, crashfs.Journaled} {
			r := newRun(seed+round, workloadNamed(m.workload), m.mode, meta)
			if m.snapshots {
				r = newSnapshotRun(seed+round, r.w, meta)
			}
			r.mutant, m.run = m, r
			found := ""
			r.every = 3
			synctest.Test(t, func(t *testing.T) {
				found = sweepRun(t, r, &tally{}, &points)
			})
			if found != "" {
				t.Logf("found at point %d of the sweep, %s", points, found)
				return
			}
		}
	}
	t.Errorf("the fault was not found in %d points", points)
}
