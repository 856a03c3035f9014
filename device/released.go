package device

import (
	"context"

	"mars/internal/sys/vfs"
	"mars/logfile"
)

// The names below are those of the first release.

// Deprecated: use DirtyBitmap.
type ChangeMap = DirtyBitmap

// Deprecated: use NewDirtyBitmap.
func NewChangeMap(size, granule int64) *DirtyBitmap { return NewDirtyBitmap(size, granule) }

// Deprecated: use DirtyBitmapLen.
func ChangeMapLen(size, granule int64) int64 { return DirtyBitmapLen(size, granule) }

// Deprecated: use DecodeDirtyBitmap.
func DecodeChangeMap(size, granule int64, b []byte) (*DirtyBitmap, error) {
	return DecodeDirtyBitmap(size, granule, b)
}

// Deprecated: use RegionTracker.
type Written = RegionTracker

// Deprecated: use OpenRegionTracker.
func OpenWritten(fsys vfs.FS, path string, size, region int64, end logfile.Position, distrust error) *RegionTracker {
	return OpenRegionTracker(fsys, path, size, region, end, distrust)
}

// Deprecated: use ReadRegionTracker.
func ReadWritten(fsys vfs.FS, path string, size int64, at logfile.Name) *RegionTracker {
	return ReadRegionTracker(fsys, path, size, at)
}

// Deprecated: use LogFailed, Draining and Bypassing.
const (
	Error   = LogFailed
	Ceasing = Draining
	Direct  = Bypassing
)

// Deprecated: use FullSync.
func (e *Engine) Sync(
	ctx context.Context, src SyncSource, only *DirtyBitmap, from, size int64, progress func(SyncProgress),
) (end logfile.Position, err error) {
	return e.FullSync(ctx, src, only, from, size, progress)
}

// Deprecated: use StartBypass.
func (e *Engine) StartDirect(ctx context.Context, name logfile.Name, announce func() error) error {
	return e.StartBypass(ctx, name, announce)
}
