package device

import (
	"fmt"
	"slices"
	"sync"
	"syscall"

	"mars/device/internal/report"
	"mars/device/internal/request"
	"mars/internal/storage/snapshot"
)

// This file makes a snapshot the backend of a block device, for all front ends.
//
// # Guarantees
//
//   - Writes, TRIM and zeroes change a writable snapshot only. On another one they fail with EROFS.
//   - A trimmed range reads as zeroes.
//   - There is one dirty bitmap for each older live snapshot of a user. It fails after that snapshot has been deleted or
//     dropped.
//
// # Non-guarantees
//
//   - Writes that no sync has followed are lost when marsd is killed.

// snapshotBackend is a snapshot as a request.SparseBackend and a request.BitmapBackend.
type snapshotBackend struct {
	snap        *snapshot.Snapshot
	name        string
	writable    bool
	gracePeriod *report.GracePeriod

	// submitMu orders the batches of all clients, so that a slow write cannot follow the copy that its client has sent
	// again.
	submitMu sync.Mutex
}

var (
	_ request.SparseBackend = (*snapshotBackend)(nil)
	_ request.BitmapBackend = (*snapshotBackend)(nil)
)

// newSnapshotBackend returns the backend of a snapshot. The GracePeriod decides whether its requests wait for a disk that hangs.
func newSnapshotBackend(s *snapshot.Snapshot, timeout *report.GracePeriod) *snapshotBackend {
	info := s.Info()
	return &snapshotBackend{snap: s, name: info.Name, writable: info.Writable, gracePeriod: timeout}
}

// Writable reports whether the snapshot takes writes.
func (b *snapshotBackend) Writable() bool { return b.writable }

// Size returns the size that the resource had when the snapshot was taken.
func (b *snapshotBackend) Size() int64 { return b.snap.Size() }

// ReadAt fills p from off.
func (b *snapshotBackend) ReadAt(p []byte, off int64) error {
	return b.gracePeriod.RetryWhileHanging(func() error { return b.snap.ReadAt(p, off) })
}

// TryReadAt does nothing: the block maps are in files, so each read may wait for a disk.
func (b *snapshotBackend) TryReadAt([]byte, int64) (done bool, err error) { return false, nil }

// Submit executes ops in their order.
func (b *snapshotBackend) Submit(ops []request.Op) error {
	if !b.writable {
		return fmt.Errorf("snapshot %s: %w", b.name, syscall.EROFS)
	}
	return b.gracePeriod.RetryWhileHanging(func() error { return b.submit(ops) })
}

func (b *snapshotBackend) submit(ops []request.Op) error {
	b.submitMu.Lock()
	defer b.submitMu.Unlock()
	if len(ops) > 0 && ops[0].Current != nil {
		if err := ops[0].Current(); err != nil {
			return err
		}
	}
	for i := range ops {
		var err error
		if op := &ops[i]; op.Kind == request.OpWrite {
			err = b.snap.WriteAt(op.Data, op.Off)
		} else {
			err = b.snap.Zero(op.Off, op.Len)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Sync calls done when all submitted ops are durable. The front end limits how many calls wait.
func (b *snapshotBackend) Sync(done func(error)) {
	if !b.writable {
		done(nil)
		return
	}
	go func() { done(b.snap.Flush()) }()
}

// SyncNow returns when all submitted ops are durable.
func (b *snapshotBackend) SyncNow() (done bool, err error) {
	if !b.writable {
		return true, nil
	}
	return true, b.snap.Flush()
}

// Extents reports the parts that are known to be zero as holes.
func (b *snapshotBackend) Extents(dst []request.Extent, off, end int64, limit int) ([]request.Extent, error) {
	return appendExtents(dst, off, end, limit, request.StateHole|request.StateZero, b.snap.Extent)
}

// FastZeroes reports true: zeroes are entries of the block map, except over data that was written to the snapshot.
func (b *snapshotBackend) FastZeroes() bool { return true }

// Prefetch does nothing. A backup reads a snapshot once, and must not displace the cached data of the resource.
func (b *snapshotBackend) Prefetch(off, length int64) error { return nil }

// Bitmaps returns the names of the older live snapshots, except those of marsd itself.
func (b *snapshotBackend) Bitmaps() (names []string) {
	for _, s := range b.snap.Older() {
		if name := s.Info().Name; !snapshot.IsInternal(name) {
			names = append(names, name)
		}
	}
	return names
}

// DirtyExtents reports what has changed since the older snapshot with the name bitmap. A snapshot that gets this name
// later is not older.
func (b *snapshotBackend) DirtyExtents(bitmap string, dst []request.Extent, off, end int64, limit int) ([]request.Extent, error) {
	older := b.snap.Older()
	i := slices.IndexFunc(older, func(s *snapshot.Snapshot) bool { return s.Info().Name == bitmap })
	if i < 0 {
		return dst, fmt.Errorf("changes between snapshots %s and %s: %w: one of them was deleted or has ended", bitmap, b.name, syscall.EIO)
	}
	return appendExtents(dst, off, end, limit, request.StateDirty, func(off, end int64) (int64, bool, error) {
		return b.snap.ChangedSince(older[i], off, end)
	})
}

// appendExtents appends at most limit extents of [off, end). next returns the length of the extent at an offset, and
// whether it has the state.
func appendExtents(dst []request.Extent, off, end int64, limit int, state request.State,
	next func(off, end int64) (int64, bool, error),
) ([]request.Extent, error) {
	for ; off < end && limit > 0; limit-- {
		length, has, err := next(off, end)
		if err != nil {
			return dst, err
		}
		x := request.Extent{Len: length}
		if has {
			x.State = state
		}
		dst, off = append(dst, x), off+length
	}
	return dst, nil
}
