package editsign

import (
	"errors"
	"io/fs"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"mars/internal/format/lineage"
	"mars/internal/storage/emptymap"
	"mars/internal/storage/extent"
	"mars/internal/storage/scrubsums"
	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
)

// Config describes the member that keeps a Store.
type Config struct {
	FS  vfs.FS
	Log *slog.Logger

	Record    string   // the path of the record
	ScrubSums []string // the paths of the table of scrub checksums, and then of its temporary files

	Era           int64     // changes when a version before 0.6 has run on this node
	LastWriteback time.Time // when the previous marsd has last published the position of the disk

	// NoteEdit is told of a sign of an edit. It makes that durable before it returns.
	NoteEdit func()
	// NoteChange is told of a chunk that contradicts its scrub checksum, and that no member could supply.
	NoteChange func(chunk extent.Range)
}

// Disk is what a Store needs of an open disk. Only Identity does not block.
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
	// Edited is called after a sign of an edit, while the record still exists.
	Edited()
}

// Store keeps the record of one member. Its engine calls Attach and Detach in turn. The other methods are safe for
// concurrent use.
type Store struct {
	cfg       Config
	scrubSums atomic.Pointer[scrubsums.Table]
}

// New returns a Store that knows nothing before Attach.
func New(cfg Config) *Store { return &Store{cfg: cfg} }

// Attach compares a disk with its record, and removes that. The dirty zone of the disk has an end. unlogged tells that
// marsd may have changed the disk at that position.
func (s *Store) Attach(disk Disk, end lineage.LogPoint, unlogged bool) {
	file, err := vfs.ReadFile(s.cfg.FS, s.cfg.Record, maxRecord)
	if errors.Is(err, fs.ErrNotExist) {
		s.DiscardScrubSums()
		return
	}
	stored := parseRecord(file)
	isSameDisk := stored.Identity == disk.Identity()
	isEdited := isSameDisk && stored.hasSigns() && s.showsEdit(disk, stored)
	if isEdited {
		s.cfg.NoteEdit()
		disk.Edited()
	}
	hasAllWrites := stored.Era == s.cfg.Era && !unlogged && slices.Contains(stored.Ends[:], end.String())
	if isSameDisk && !isEdited && hasAllWrites {
		s.scrubSums.Store(scrubsums.Open(s.cfg.FS, s.cfg.ScrubSums[0], stored.Periods))
	}
	if s.ScrubSums() == nil {
		s.DiscardScrubSums()
	}
	s.remove(s.cfg.Record)
}

// showsEdit reports whether a disk differs from the fingerprint in its record. In doubt it does.
func (s *Store) showsEdit(disk Disk, stored record) bool {
	now, err := disk.OfflineFingerprint()
	return err != nil || stored.Seal.BrokenBy(now) || s.imagesEdited(disk, stored)
}

// Detach is called when nothing writes to the disk any more. If the disk is exactly at a position, which clean tells,
// it stores the record.
func (s *Store) Detach(disk Disk, at lineage.LogPoint, clean bool) {
	periods := s.scrubSums.Swap(nil).Periods()
	if !clean {
		return
	}
	seal, sealErr := disk.OfflineFingerprint()
	images, imagesErr := disk.FinalImages()
	err := errors.Join(sealErr, imagesErr)
	if err == nil {
		closed := record{
			Version:  recordVersion,
			Identity: disk.Identity(),
			Era:      s.cfg.Era,
			Ends:     [2]string{at.String(), at.String()},
			Seal:     seal,
			Images:   &imageFingerprint{Times: images, Closed: true},
			Periods:  periods,
		}
		err = vfs.WriteFile(s.cfg.FS, s.cfg.Record, closed.encode(), true)
	}
	if err != nil {
		s.cfg.Log.Info("cannot store the fingerprint of the closed disk, so only its samples reveal an edit", logkey.Err, err)
	}
}

// ScrubSums returns the scrub checksums of the open disk; nil if it has none, or s is nil. The caller tells them of
// each write.
func (s *Store) ScrubSums() *scrubsums.Table {
	if s == nil {
		return nil
	}
	return s.scrubSums.Load()
}

// NoteChange calls Config.NoteChange.
func (s *Store) NoteChange(chunk extent.Range) { s.cfg.NoteChange(chunk) }

// DiscardScrubSums removes the scrub checksums.
func (s *Store) DiscardScrubSums() {
	s.scrubSums.Store(nil)
	for _, path := range s.cfg.ScrubSums {
		_ = s.cfg.FS.Remove(path) // a table that stays does not count without its periods
	}
}

// remove only logs a failure. A record that stays can give a false sign, and its ends keep outdated digests from counting.
func (s *Store) remove(path string) {
	if err := vfs.RemoveDurably(s.cfg.FS, path); err != nil {
		s.cfg.Log.Warn("cannot remove a file", logkey.Path, path, logkey.Err, err)
	}
}
