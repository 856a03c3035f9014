package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/storage/snapshot/blockindex"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
)

// Config has the parts and settings of a Store.
type Config struct {
	FS       vfs.FS
	StateDir string // has the catalog; nothing is created before the first snapshot
	// DataDir gets the files of new snapshots; "": StateDir. No other Store may use it. It is created if its parent
	// exists.
	DataDir string
	// Room returns why snapshots must not take so many more bytes in dir, nil if they may. With 0 bytes it says whether
	// they may stay. A nil Room allows everything.
	Room func(dir string, bytes int64) error
	// Protected reports whether snapshots stay although Room objects to them; nil: never.
	Protected func() bool
	// SparesPreResyncSnapshot reports whether a resync has to pause before the pre-resync snapshot would be dropped;
	// nil: never.
	SparesPreResyncSnapshot func() bool
	// Budget returns why a spared pre-resync snapshot must not take so many more bytes. Unlike Room, it never drops a
	// snapshot. A nil Budget allows everything.
	Budget  func(bytes int64) error
	Changed func() // called when a snapshot was taken, dropped or deleted; must not block; may be nil
	Now     func() time.Time
	// Uptime returns a time that setting the clock does not change; nil: Now never jumps.
	Uptime func() time.Duration
	Log    *slog.Logger
	// Era has another value after an older release has run, which may have written to snapshots without their checksums.
	Era int64
	// Spare yields the Versions that other members have of a block. It blocks for a limited time, and may be nil.
	Spare func(at logrecord.Position, off int64) iter.Seq[[]byte]
}

// Store has the snapshots of one resource on one node. It is safe for concurrent use. Locks are taken in the order
// change, scratch.mu, view.
type Store struct {
	cfg     Config
	list    atomic.Pointer[[]*Snapshot] // oldest first; replaced under change, so that List never waits for I/O
	missing atomic.Pointer[missingDir]  // nil: the files are open; replaced under change
	full    atomic.Bool                 // see Full
	waiting atomic.Int32                // calls of writeback in the Store; see hurry
	stalled atomic.Pointer[time.Time]   // since when none of them has returned

	refused  atomic.Pointer[refusedWrite] // the last one
	shortDir atomic.Pointer[string]       // in which a spared pre-resync snapshot has lacked space; nil: none

	index     *blockindex.Index // of the deltas of listFormat
	open      context.Context   // ends when Close begins
	endOpen   context.CancelFunc
	syncSaver syncSaver
	unhealed  blockSet // at which reads have met damage
	later     error    // see keepLaterVersion; only Open sets it

	change   wait.Mutex // held by everything that writes deltas or the catalog; guards the fields below
	lastID   uint64
	format   int  // of new deltas
	stale    bool // the catalog may name snapshots that were dropped
	disowned bool // see beforeUnsavedWrite
	position positions
	buf      []byte // of batches
	merging  bool
	closed   bool
	merges   sync.WaitGroup
	window   RecoveryWindow

	// view is held for reading from a lookup to the end of its read. It is held for writing, together with change, to
	// write map entries and to change the fields below.
	view   wait.RWMutex
	deltas []*delta     // oldest first
	tables []tableDelta // those of them that the index lacks
	disk   Disk         // nil: detached
}

// delta is a copy-on-write file. It holds the old content of the blocks that were first overwritten between one
// snapshot and the next.
type delta struct {
	ID     uint64 `json:"id"`
	Dir    string `json:"dir,omitempty"`    // "": Config.StateDir
	Size   int64  `json:"size"`             // of the device at its start
	Format int    `json:"format,omitempty"` // 0: tableFormat

	file    *blockFile
	merge   merge
	shrinks bool // the merge frees the slots of the blocks that it has passed
}

// Open returns the Store with the snapshots that its catalog names. Snapshots with a missing or damaged file are
// dropped, unless their whole directory is missing. Temporary ones are deleted. Snapshots can be read after Attach.
func Open(cfg Config) *Store {
	cfg.Log = cmp.Or(cfg.Log, slog.Default())
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Room == nil {
		cfg.Room = func(string, int64) error { return nil }
	}
	if cfg.Protected == nil {
		cfg.Protected = func() bool { return false }
	}
	if cfg.SparesPreResyncSnapshot == nil {
		cfg.SparesPreResyncSnapshot = func() bool { return false }
	}
	if cfg.Budget == nil {
		cfg.Budget = func(int64) error { return nil }
	}
	if cfg.Changed == nil {
		cfg.Changed = func() {}
	}
	if cfg.DataDir == cfg.StateDir {
		cfg.DataDir = ""
	}
	s := &Store{cfg: cfg, format: listFormat}
	if cfg.DataDir != "" {
		s.cfg.FS = vfs.NewTimed(cfg.FS, cfg.DataDir, mountTimeout, s.impatient)
	}
	s.open, s.endOpen = context.WithCancel(context.Background())
	s.index = blockindex.New(blockindex.Config{FS: s.cfg.FS, Room: cfg.Room, Log: cfg.Log})
	s.list.Store(new([]*Snapshot))
	s.window.init(s)
	s.change.Lock()
	defer s.change.Unlock()
	if err := s.load(); err != nil {
		cfg.Log.Error("cannot open the snapshots", "error", err)
	}
	if o, ok := cfg.FS.(observer); ok {
		o.StoreOpened(s)
	}
	return s
}

// observer is a file layer that learns of each Store on it. A simulation has no exports, and reads snapshots that way.
type observer interface{ StoreOpened(*Store) }

// StateDirOf returns Config.StateDir, by which an Observer tells the stores of a node apart.
func StateDirOf(s *Store) string { return s.cfg.StateDir }

// Close flushes writable snapshots and closes all files.
func (s *Store) Close() error {
	s.change.Lock()
	s.closed = true
	s.change.Unlock()
	s.endOpen()
	s.merges.Wait()
	s.Detach()
	var errs []error
	for _, snap := range s.all() {
		if snap.scratch != nil && snap.Info().Ended == "" {
			errs = append(errs, snap.Flush())
		}
	}
	s.change.Lock()
	defer s.change.Unlock()
	s.index.Close()
	for _, f := range s.release(s.live()) {
		errs = append(errs, f.close())
	}
	s.window.closeSegment()
	return errors.Join(errs...)
}

func (s *Store) all() []*Snapshot { return *s.list.Load() }

// live returns the snapshots that were not dropped, oldest first. change or view is held.
func (s *Store) live() []*Snapshot {
	return slices.DeleteFunc(slices.Clone(s.all()), func(snap *Snapshot) bool { return snap.delta == nil })
}

// List describes all snapshots, oldest first, except base snapshots and restore points.
func (s *Store) List() (list []Info) {
	for _, snap := range s.all() {
		if !snap.retained() {
			list = append(list, snap.Info())
		}
	}
	return list
}

// Get returns a snapshot, which may have been dropped; nil if none has the name.
func (s *Store) Get(name string) *Snapshot {
	for _, snap := range s.all() {
		if snap.info.Load().Name == name {
			return snap
		}
	}
	return nil
}

// Take makes the present content of the disk a snapshot; with NextPoint, a base snapshot. Only the engine calls it: the
// disk is flushed and equals the log up to at, and nothing writes to it during the call.
func (s *Store) Take(spec Spec, at logrecord.Position, size int64) (*Snapshot, error) {
	defer s.hurry()()
	s.change.Lock()
	defer s.change.Unlock()
	if spec == NextPoint {
		return nil, s.window.takePoint(at, size)
	}
	if spec.limit > 0 {
		size, spec.limit = min(size, spec.limit), 0
		if n := len(s.deltas); n > 0 && size < s.deltas[n-1].Size {
			return nil, fmt.Errorf("take snapshot %s: an older snapshot has a volume that the disk lacks now", spec.Name)
		}
	}
	snap := s.newSnapshot(Info{Spec: spec, At: at, Time: s.cfg.Now(), Size: size})
	snap.insideRewind = s.window.Rewinding() != nil
	if err := s.take(snap); err != nil {
		return nil, fmt.Errorf("take snapshot %s: %w", spec.Name, err)
	}
	s.cfg.Log.Info("snapshot taken", "snapshot", spec.Name, "position", at.String())
	return snap, nil
}

// newID returns the number for a new file. It is never used again, also after the catalog was removed: a file that was
// left must not fit a later catalog.
func (s *Store) newID() uint64 {
	s.lastID = max(s.lastID+1, uint64(s.cfg.Now().Unix()))
	return s.lastID
}

func (s *Store) newSnapshot(info Info) *Snapshot {
	snap := &Snapshot{store: s, id: s.newID()}
	snap.info.Store(&info)
	return snap
}

// admit returns why a new snapshot cannot join the list.
func (s *Store) admit(snap *Snapshot) error {
	name := snap.Info().Name
	reserved := name == rewindName || name == transferName || name == PreResyncSnapshotName
	switch {
	case s.disk == nil || s.closed:
		return ErrDetached
	case s.Get(name) != nil:
		return ErrExists
	case !snap.retained() && !reserved && len(s.List()) >= maxSnapshots:
		return errLimit
	}
	return cmp.Or(s.later, MissingDir(s))
}

// take begins a delta for a new snapshot.
func (s *Store) take(snap *Snapshot) error {
	if err := s.admit(snap); err != nil {
		return err
	}
	p := &delta{ID: snap.id, Dir: s.cfg.DataDir, Size: snap.Size(), Format: s.format}
	snap.delta = p
	if err := s.createFiles(snap); err != nil {
		return err
	}
	snap.own = p.file
	p.file.joinIndex()
	s.view.Lock()
	s.setDeltas(append(slices.Clone(s.deltas), p))
	s.view.Unlock()
	return s.insert(snap, len(s.all()))
}

// insert puts a new snapshot on the list, durably.
func (s *Store) insert(snap *Snapshot, index int) error {
	list := slices.Insert(slices.Clone(s.all()), index, snap)
	s.list.Store(&list)
	err := s.store()
	if snap.delta == nil { // the catalog could not be written
		return errors.Join(errors.New(snap.Info().Detail), err, s.remove(snap))
	}
	return nil
}

// createFiles creates the files of a new snapshot and records the position of the disk, durably.
func (s *Store) createFiles(snap *Snapshot) error {
	p, dir := snap.delta, s.dir(snap.delta)
	stateErr := s.makeDir(s.cfg.StateDir)
	dataErr := s.makeDir(dir)
	if err := cmp.Or(stateErr, dataErr); err != nil {
		return err
	}
	if err := s.cfg.Room(dir, batchBuffer); err != nil {
		return fmt.Errorf("%w: %w", syscall.ENOSPC, err)
	}
	if len(s.deltas) == 0 {
		if err := s.createPositionFile(); err != nil {
			return err
		}
	}
	p.file = s.fileOf(p)
	if err := p.file.create(s.cfg.FS); err != nil {
		return err
	}
	if err := s.createScratch(snap); err != nil {
		s.removeFiles([]*blockFile{p.file})
		return err
	}
	return nil
}

// createScratch creates the scratch file of a new snapshot if it is writable, and syncs the directory of its delta.
func (s *Store) createScratch(snap *Snapshot) error {
	var files []*blockFile
	if snap.Info().Writable {
		f := s.scratchFileOf(snap)
		if err := f.create(s.cfg.FS); err != nil {
			return err
		}
		f.sums.open()
		files = append(files, f)
		snap.scratch = newScratch(f)
	}
	err := s.cfg.FS.SyncDir(s.dir(snap.delta))
	if err != nil {
		s.removeFiles(files)
	}
	return err
}

// Delete deletes a snapshot. Its readers get errors from then on. Space that older snapshots do not need is freed, in
// the background if there are any. A name that does not exist is no error.
func (s *Store) Delete(name string) error {
	s.change.Lock()
	defer s.change.Unlock()
	snap := s.Get(name)
	if snap == nil {
		return nil
	}
	s.cfg.Log.Info("snapshot deleted", "snapshot", name)
	return s.remove(snap)
}

// remove takes snapshots off the list. change is held.
func (s *Store) remove(snaps ...*Snapshot) error {
	if s.closed {
		return fs.ErrClosed
	}
	unused := s.release(snaps)
	s.unlist(func(snap *Snapshot) bool { return snap.delta == nil && slices.Contains(snaps, snap) })
	return s.store(unused...)
}

func (s *Store) unlist(gone func(*Snapshot) bool) {
	list := slices.DeleteFunc(slices.Clone(s.all()), gone)
	s.list.Store(&list)
}
