package blocksums

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync/atomic"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
)

// Config says where a Table is stored.
type Config struct {
	FS    vfs.FS
	Cache *Cache
	Off   bool // the user of the Table begins without checksums

	// The paths of the files, which share a directory.
	IndexPath    string
	PagesPath    string
	ReplacedPath string // see Table.KeepReplaced
}

// Disk describes the disk of a Table when that is opened.
type Disk struct {
	// Identity returns a text that changes when the disk or its content is replaced. It does not block.
	Identity func() string
	At       logrecord.Position // the disk has everything before it
	Size     int64              // of the device
	// Distrust tells why the disk can have changed without a change of its identity or position; nil: it has not.
	Distrust error
}

// Table has the checksums of one disk. It is either active, or it knows nothing and ignores all changes. It is safe for
// concurrent use. This file has its life cycle, and access.go has the checksums.
type Table struct {
	cfg      Config
	identity func() string
	log      *slog.Logger

	files atomic.Pointer[files] // nil: the Table is not active
	size  atomic.Int64

	mu        wait.Mutex // held to replace files or size, and to sync
	label     label
	hasRemain bool // files that must not count may exist
	closed    bool

	replaced wait.Mutex // held while a block is appended to the file of replaced blocks
}

// maxIndex is the most that is read of an index file, in bytes. It is enough for 8 PiB.
const maxIndex = 1 << 30

// Open returns the Table of a disk. It is not active if there are no files, or they do not describe that disk. The
// checksums of the blocks in a dirty zone can be wrong, so the caller has to forget them.
func Open(cfg Config, disk Disk, log *slog.Logger) *Table {
	t := &Table{cfg: cfg, identity: disk.Identity, log: log}
	t.size.Store(disk.Size)
	t.label = label{Magic: magic, Version: formatVersion}
	t.setPositions(disk.At, disk.At)
	index, err := vfs.ReadFile(cfg.FS, cfg.IndexPath, maxIndex)
	if errors.Is(err, fs.ErrNotExist) {
		return t
	}
	if err == nil {
		err = t.resume(index, disk)
	}
	if err != nil {
		t.hasRemain = true
		_ = t.Drop(err) // Sync reports it before it matters
	}
	return t
}

// resume activates the Table with the content of its index file.
func (t *Table) resume(index []byte, disk Disk) error {
	stored, err := decodeLabel(index)
	if err != nil {
		return err
	}
	if err := errors.Join(disk.Distrust, stored.check(t.identity(), disk.At)); err != nil {
		return err
	}
	f, err := openFiles(t.cfg, stored, decodeDirectory(index[sectorSize:], stored.indexSeal()))
	if err != nil {
		return err
	}
	t.label.ID = stored.ID
	t.files.Store(f)
	// A marsd that was killed can have left its writes in the page cache.
	if err := errors.Join(f.pages.Datasync(), f.index.Datasync()); err != nil {
		return err
	}
	if stored.Size == disk.Size {
		return nil
	}
	return t.changeSize(f, stored.Size, disk.Size)
}

// Active reports whether the Table keeps checksums. It does not block.
func (t *Table) Active() bool { return t.files.Load() != nil }

// Start activates the Table with new files, unless it is active. All checksums are Unknown at first.
func (t *Table) Start() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return fs.ErrClosed
	}
	if t.Active() {
		return nil
	}
	t.label.ID = uint32(time.Now().UnixNano())
	f, err := t.create()
	if err != nil {
		t.hasRemain = true
		return errors.Join(fmt.Errorf("create the checksums: %w", err), t.removeRemain())
	}
	t.hasRemain = false
	t.files.Store(f)
	return nil
}

// create replaces the files by empty ones. mu is held.
func (t *Table) create() (*files, error) {
	if err := vfs.WriteFile(t.cfg.FS, t.cfg.PagesPath, nil, true); err != nil {
		return nil, err
	}
	if err := vfs.WriteFile(t.cfg.FS, t.cfg.IndexPath, t.presentLabel(), true); err != nil {
		return nil, err
	}
	return openFiles(t.cfg, t.label, directory{})
}

// presentLabel returns the sector of the label. mu is held.
func (t *Table) presentLabel() []byte {
	t.label.Identity = digestOf(t.identity())
	t.label.Size = t.size.Load()
	return t.label.encode()
}

func (t *Table) setPositions(from, to logrecord.Position) {
	t.label.Positions = [2]digest{digestOf(from.String()), digestOf(to.String())}
}

// storeLabel makes the checksums durable, and then the label that vouches for them. mu is held.
func (t *Table) storeLabel(f *files) error {
	if err := f.sync(); err != nil {
		return err
	}
	return f.writeIndex(indexSector{data: t.presentLabel()})
}

// Move makes the checksums durable. It is called when the disk is flushed, before its new position is published. It
// cannot fail: files that lack the move do not count at the new position.
func (t *Table) Move(from, to logrecord.Position) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.setPositions(from, to)
	_ = t.change(t.storeLabel)
}

// Sync makes the checksums durable after the disk has changed without a Move. After an error the files can have
// outdated ones.
func (t *Table) Sync() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.change((*files).sync)
}

// Resize is called when the device gets another size or other disks. The new part is unknown. Nothing may store
// checksums of the last block meanwhile.
func (t *Table) Resize(size int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	was := t.size.Swap(size)
	_ = t.change(func(f *files) error { return t.changeSize(f, was, size) }) // the next Open sees the other size
}

// changeSize forgets the blocks that have another length or are new. mu is held.
func (t *Table) changeSize(f *files, was, now int64) error {
	if was != now {
		for s := range spansOf(extent.Between(min(was, now), f.reach())) {
			if err := f.storeUniform(s, allUnknown); err != nil {
				return err
			}
		}
	}
	return t.storeLabel(f)
}

// change calls write for the files of an active Table, and drops them if it fails. It returns an error if files remain
// that must not count. mu is held.
func (t *Table) change(write func(*files) error) error {
	f := t.files.Load()
	if f == nil {
		return t.removeRemain()
	}
	if err := write(f); err != nil {
		return t.drop(err)
	}
	return nil
}

// fail drops files that could not be written, unless that has happened already.
func (t *Table) fail(f *files, why error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.files.Load() == f {
		_ = t.drop(why) // Sync reports it before it matters
	}
}

// Drop forgets all checksums, and removes the files durably. The Table is not active afterwards, even after an error.
func (t *Table) Drop(why error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.drop(why)
}

func (t *Table) drop(why error) error {
	if f := t.files.Swap(nil); f != nil {
		f.close()
		t.hasRemain = true
	}
	if t.hasRemain {
		t.log.Warn("the checksums of the disk are discarded", logkey.Because, why.Error())
	}
	return t.removeRemain()
}

// removeRemain removes files that must not count. mu is held.
func (t *Table) removeRemain() error {
	if !t.hasRemain || t.closed {
		return nil
	}
	if err := vfs.RemoveDurably(t.cfg.FS, t.cfg.IndexPath); err != nil {
		return fmt.Errorf("remove the outdated checksums: %w", err)
	}
	t.hasRemain = false
	_ = t.cfg.FS.Remove(t.cfg.PagesPath) // it does not count without its index, and Start replaces it
	return nil
}

// Close closes the files. It writes nothing, so the changes since the last Move or Sync can be lost.
func (t *Table) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	if f := t.files.Swap(nil); f != nil {
		f.close()
	}
}
