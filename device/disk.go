package device

import (
	"cmp"
	"time"

	"mars/device/internal/disk"
	"mars/internal/sys/vfs"
	"mars/logfile"
)

// Disk is the backing store of a resource: a block device or a regular file, which no other process uses. It is safe
// for concurrent use, but writes in flight must not overlap.
type Disk = disk.Disk

// Sentinels of OpenDisk.
var (
	// ErrInUse: another process or another resource uses the disk or socket.
	ErrInUse = disk.ErrInUse
	// ErrNotDisk: neither a block device nor a regular file.
	ErrNotDisk = disk.ErrNotDisk
	// ErrTooSmall: the disk cannot hold the device.
	ErrTooSmall = disk.ErrTooSmall
)

// OpenDisk opens path exclusively. It never creates a disk.
func OpenDisk(fsys vfs.FS, path string) (*Disk, error) { return disk.Open(fsys, path) }

// OpenDiskWithin opens a disk like OpenDisk, but with the given deadline instead of the default of
// EngineConfig.DiskDeadline. The deadline applies to the open and to each call on the disk. A disk that was closed
// while a call hung cannot be opened before that call has returned.
func OpenDiskWithin(fsys vfs.FS, path string, deadline time.Duration) (*Disk, error) {
	return disk.OpenWithin(fsys, path, cmp.Or(deadline, disk.DefaultDeadline))
}

// Fingerprint has digests of sampled blocks of a disk. It shows whether the disk was exchanged or changed
// while it was closed.
type Fingerprint = disk.Fingerprint

// Comparison is the result of Fingerprint.Check.
type Comparison = disk.Comparison

// OpenFingerprint reads the samples of a disk that should be at a log position, with a dirty zone up to dirtyEnd.
func OpenFingerprint(fsys vfs.FS, path string, at logfile.Position, dirtyEnd int64) *Fingerprint {
	return disk.OpenFingerprint(fsys, path, at, dirtyEnd)
}

// ChangeTracker records for each region of a device in which log, and in which gap (emergency mode), it was last
// written. An incremental resync needs it for logs that are gone, and for gaps.
type ChangeTracker = disk.ChangeTracker

// ReadChangeTracker reads the file of a device of size bytes that is not attached. Its position is in log at. If the
// file cannot be used, nothing is known.
func ReadChangeTracker(fsys vfs.FS, path string, size int64, at logfile.Name) *ChangeTracker {
	return disk.ReadChangeTracker(fsys, path, size, at)
}

// OpenChangeTracker opens the file of the tracker for an engine whose dirty zone ends at end. If the file cannot be
// used, or distrust gives a reason not to use it, a new file records all writes from now on. region is the smallest
// size of a region in bytes; 0 is the default, 4 MiB.
func OpenChangeTracker(fsys vfs.FS, path string, size, region int64, end logfile.Position, distrust error) *ChangeTracker {
	return disk.OpenChangeTracker(fsys, path, size, region, end, distrust)
}

// DirtyBitmap marks the parts of a device that may have changed. It may mark too much, never too little.
type DirtyBitmap = disk.DirtyBitmap

// DefaultGranule is the smallest part that a resync compares and a DirtyBitmap marks, in bytes.
const DefaultGranule = disk.DefaultGranule

// NewDirtyBitmap returns an empty bitmap for a device of size bytes. If granule is 0, it is DefaultGranule.
func NewDirtyBitmap(size, granule int64) *DirtyBitmap { return disk.NewDirtyBitmap(size, granule) }

// DirtyBitmapLen is the length of the encoded bitmap of a device of size bytes, in bytes.
func DirtyBitmapLen(size, granule int64) int64 { return disk.DirtyBitmapLen(size, granule) }

// DecodeDirtyBitmap is the inverse of DirtyBitmap.Encode.
func DecodeDirtyBitmap(size, granule int64, b []byte) (*DirtyBitmap, error) {
	return disk.DecodeDirtyBitmap(size, granule, b)
}
