package disk

import (
	"errors"
	"fmt"

	"mars/device/internal/report"
	"mars/device/internal/request"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
)

// ForSnapshots returns d as the disk of a snapshot store. The ReadRepairer may be nil.
func (d *Disk) ForSnapshots(readRepair ReadRepairer) snapshot.Disk {
	return snapshotDisk{d, readRepair}
}

// ReadRepairer gets bad sectors from other members after a read has failed. Its methods block; readrepair.Reader describes them.
type ReadRepairer interface {
	ReadDisk(p []byte, off int64, failure error) error
	RepairDisk(span extent.Range, failure error) bool
}

type snapshotDisk struct {
	d          *Disk
	readRepair ReadRepairer
}

func (s snapshotDisk) ReadAt(p []byte, off int64) error {
	_, err := s.d.ReadAt(p, off)
	if err != nil && s.readRepair != nil {
		err = s.readRepair.ReadDisk(p, off, err)
	}
	if err != nil && s.isAway(err) {
		return fmt.Errorf("%w: %w", snapshot.ErrDiskAway, err)
	}
	return errors.Join(err, s.checkTruncated(off+int64(len(p))))
}

// isAway reports whether a read has failed because of the whole disk, and not because of bad sectors or a truncation.
func (s snapshotDisk) isAway(readErr error) bool {
	if report.IsHang(readErr) || s.d.Refresh() != nil {
		return true
	}
	return s.d.Truncated() == nil && s.d.Probe() != nil
}

// checkTruncated fails if the disk has lost data before end by truncation. Such a part reads as zeroes once the file has grown
// again.
func (s snapshotDisk) checkTruncated(end int64) error {
	if end > s.d.TruncatedFrom() {
		return s.d.Truncated()
	}
	return nil
}

func (s snapshotDisk) Extent(off, end int64) (length int64, hole bool) {
	length, state := s.d.State(off, end)
	hole = state&request.StateZero != 0
	if hole && (s.d.Refresh() != nil || s.checkTruncated(off+length) != nil) {
		return length, false // the lost part of a truncated disk looks empty, too
	}
	return length, hole
}

// Removed makes snapshotDisk a snapshot.volumeDisk.
func (s snapshotDisk) Removed(off int64) bool { return s.d.isHole(off) }

func (s snapshotDisk) Prefetch(off, length int64) { s.d.Prefetch(off, length) }

// ReadDirect reads past the page cache. A scrub uses it, so it also checks the map of empty ranges. It returns only
// what the disk has, so a bad sector has to be repaired first.
func (s snapshotDisk) ReadDirect(p []byte, off int64) error {
	err := s.readDirect(p, off)
	if err != nil && s.readRepair != nil && s.readRepair.RepairDisk(extent.Range{Off: off, Len: int64(len(p))}, err) {
		return s.readDirect(p, off)
	}
	return err
}

func (s snapshotDisk) readDirect(p []byte, off int64) error {
	err := s.d.emptyTracker().checkRead(p, off, func() error {
		_, err := s.d.read(p, off, (*backing).readDirect)
		return err
	})
	if report.IsHang(err) {
		return fmt.Errorf("%w: %w", snapshot.ErrDiskAway, err)
	}
	return errors.Join(err, s.checkTruncated(off+int64(len(p))))
}
