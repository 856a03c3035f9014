package scrubsums

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"log/slog"
	"slices"
	"time"

	"mars/internal/format/lineage"
	"mars/internal/storage/emptymap"
	"mars/internal/storage/extent"
	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
)

// Config describes the member that keeps a Store.
type Config struct {
	FS  vfs.FS
	Log *slog.Logger

	// The paths of the files, which share a directory.
	Record     string // the file of change tracking
	Remembered string // the table of the agreed digests
	Scanned    string // the table of the last scan
	Temporary  string // the next Remembered

	Era     int64 // changes when another release has run on this node
	Cluster Cluster

	LastWriteback time.Time // when the previous marsd has last published the position of the disk
}

// Disk is what a Store needs of an open disk. Only OfflineFingerprint, Images and FinalImages block.
type Disk interface {
	// Identity changes when the disk, its content or its position is replaced.
	Identity() string
	// OfflineFingerprint returns what reveals writes of other programs.
	OfflineFingerprint() (emptymap.OfflineFingerprint, error)
	// Images returns the times of the volumes that are image files.
	Images() ([]ImageTimes, error)
	// FinalImages returns the times for a disk that is not written any more. The times are durable, and each later
	// write changes them.
	FinalImages() ([]ImageTimes, error)
	// Heads returns the ranges whose content a fingerprint covers.
	Heads() extent.Ranges
	// HasPresent reports whether all of a range belongs to volumes, and has no logged write that the disk lacks.
	HasPresent(extent.Range) bool
}

// Store has the scrub checksums of one member. It is safe for concurrent use. Its engine calls the methods in this
// file, and Idle.
type Store struct {
	cfg Config

	renewing wait.Mutex // held while the next table is written
	checks   checkState

	mu     wait.Mutex // also held while the record is stored
	disk   Disk       // nil: closed
	record record     // zero while the disk is closed

	headsOf string // the identity of the disk whose present heads the record has; "": they are outdated
}

// New returns a Store that knows nothing before Attach.
func New(cfg Config) *Store { return &Store{cfg: cfg} }

var (
	errReplaced = errors.New("the disk or its content was replaced")
	errRelease  = errors.New("another release has run")
	errEdited   = errors.New("another program can have written to the disk")
	errUnlogged = errors.New("the disk gets writes that are in no log")
	errUnused   = errors.New("the record has no barrier")
)

// Attach reads the record of a disk whose dirty zone has an end. unlogged: the disk may have changed at that position.
func (l *Store) Attach(disk Disk, end lineage.LogPoint, unlogged bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.disk = disk
	file, err := vfs.ReadFile(l.cfg.FS, l.cfg.Record, maxRecord)
	if errors.Is(err, fs.ErrNotExist) {
		l.record.Edited = l.cfg.Cluster.MayJudge() // nothing tells what has happened to the closed disk
		return
	}
	l.record = parseRecord(file)
	table, closeTable := openTable(l.cfg.FS, l.cfg.Remembered)
	closeTable()
	if table != nil {
		l.record.dropBefore(table.barrier) // a crash may have interrupted install
	}
	now, _ := disk.OfflineFingerprint() // the zero fingerprint proves nothing
	why := l.findGap(end, now, unlogged)
	if why == errEdited && l.record.hasSigns() {
		l.cfg.Cluster.NoteEdit() // first, because the stored signs are replaced below
	}
	if why == errEdited || why == errReplaced {
		l.record.Edited = why == errEdited
	}
	if why != nil {
		l.void(why)
	}
	if why == nil || l.record.Edited {
		l.expectWrites(end.String(), end)
		l.noteHeads(now)
		l.store(l.record.replaceFile)
	}
}

// findGap returns why the stored record can lack writes. An edit counts beside any other gap of the same disk, because
// it also outdates the digests of other members. mu is held.
func (l *Store) findGap(end lineage.LogPoint, now emptymap.OfflineFingerprint, unlogged bool) error {
	stored := l.record.label
	switch {
	case stored.Identity != l.disk.Identity():
		return errReplaced
	case now == emptymap.OfflineFingerprint{}, stored.Seal.BrokenBy(now), l.imagesEdited():
		return errEdited
	case stored.Era != l.cfg.Era:
		return errRelease
	case unlogged:
		return errUnlogged
	case l.record.newest() == nil:
		return errUnused
	case !slices.Contains(stored.Ends[:], end.String()):
		return fmt.Errorf("change tracking ends at %s, and the disk is at %v", stored.Ends[1], end)
	}
	return nil
}

// expectWrites notes the last two ends of the dirty zone. It drops the times of the images, which writeback is going to
// change. mu is held.
func (l *Store) expectWrites(previous string, end lineage.LogPoint) {
	l.record.Ends = [2]string{previous, end.String()}
	l.record.Images = new(imageFingerprint)
}

// noteHeads keeps the part of a fingerprint that outlasts other writes, so it reveals an fsck after a crash. mu is
// held.
func (l *Store) noteHeads(now emptymap.OfflineFingerprint) {
	l.record.Seal = emptymap.OfflineFingerprint{Heads: now.Heads}
	l.headsOf = l.disk.Identity()
}

// Settle is called after each cycle of writeback. It renews the fingerprint if the heads of the disk have changed.
// After a crash before that, the disk counts as edited.
func (l *Store) Settle() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.record.newest() == nil || l.headsOf == l.disk.Identity() {
		return
	}
	now, _ := l.disk.OfflineFingerprint() // the zero fingerprint proves nothing
	l.noteHeads(now)
	l.store(l.record.appendToFile)
}

// Detach is called when the disk is not written any more. With fingerprint, the next Attach also gets the count of its
// writes, or the final times of its image files. That also holds for a disk without scrub checksums.
func (l *Store) Detach(fingerprint bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if fingerprint && l.disk != nil {
		l.record.Seal, _ = l.disk.OfflineFingerprint() // the zero fingerprint proves nothing
		l.fingerprintImages()
		if l.record.newest() == nil { // there may be no file
			l.store(l.record.replaceFile)
		} else {
			l.store(l.record.appendToFile)
		}
	}
	l.disk = nil
	l.headsOf = ""
	l.record = record{}
}

// Barrier is called when the disk of a device of size bytes is exactly at a scrub barrier.
func (l *Store) Barrier(barrier string, at lineage.LogPoint, size int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.record.since(barrier) != nil { // a crash has come before the checkpoint
		return
	}
	now, _ := l.disk.OfflineFingerprint() // the zero fingerprint proves nothing
	l.noteHeads(now)
	l.record.begin(newInterval(barrier, at.String(), size))
	l.expectWrites(at.String(), at)
	l.store(l.record.replaceFile)
}

// Writing notes the ranges (offset and length) of the next cycle of writeback. Move makes that durable.
func (l *Store) Writing(ranges iter.Seq2[int64, int64]) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.record.newest()
	if p == nil {
		return
	}
	heads := l.disk.Heads()
	for off, length := range ranges {
		r := extent.Range{Off: off, Len: length}
		p.add(r)
		if heads.Overlaps(r) {
			l.headsOf = ""
		}
	}
}

// Move is called before an end of the dirty zone is published.
func (l *Store) Move(end lineage.LogPoint) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.record.newest() == nil || l.record.Ends[1] == end.String() {
		return
	}
	l.expectWrites(l.record.Ends[1], end)
	l.store(l.record.appendToFile)
}

// WritingUnlogged is called before emergency mode or a resync writes ranges. That voids the digests, unless the ranges
// were added to the device after the last barrier.
func (l *Store) WritingUnlogged(ranges iter.Seq2[int64, int64]) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for off := range ranges {
		if p := l.record.newest(); p != nil && off < p.written.size {
			l.void(errUnlogged)
		}
	}
}

// store writes the record in one of its two ways, or else voids it. mu is held.
func (l *Store) store(write func(vfs.FS, string) error) {
	l.record.Identity = l.disk.Identity()
	l.record.Era = l.cfg.Era
	if err := write(l.cfg.FS, l.cfg.Record); err != nil {
		l.void(err)
	}
}

// void forgets all digests. If the files stay, the next Attach finds the gap by their label. mu is held.
func (l *Store) void(why error) {
	if l.record.newest() != nil {
		l.cfg.Log.Info("the scrub checksums are invalid until the next scrub", logkey.Err, why)
	}
	l.record.intervals = nil
	for _, path := range []string{l.cfg.Record, l.cfg.Remembered} {
		if err := vfs.RemoveDurably(l.cfg.FS, path); err != nil {
			l.cfg.Log.Warn("cannot remove a file", logkey.Path, path, logkey.Err, err)
		}
	}
}
