package device

import (
	"cmp"
	"context"
	"fmt"
	"syscall"

	"mars/device/internal/disk"
	"mars/device/internal/syncer"
	"mars/internal/format/blockquery"
	"mars/logfile"
)

// SyncSizes are the sizes of the parts of a resync, in bytes. 0 means the default.
type SyncSizes struct {
	Chunk  int64 // copied with one request; at most 1 MiB, which is the default
	Fine   int64 // compared by one digest at first; also the granule of a DirtyBitmap. Default DefaultGranule
	Window int64 // range of one request for digests. Default 16 MiB
	Step   int64 // range after which the disk is flushed and the progress reported; less if that takes a second. Default 4 MiB
	Region int64 // smallest region of a ChangeTracker. Default 4 MiB
}

func (s SyncSizes) withDefaults() SyncSizes {
	s.Chunk = cmp.Or(s.Chunk, disk.MaxRun)
	s.Fine = cmp.Or(s.Fine, DefaultGranule)
	s.Window = cmp.Or(s.Window, 16<<20)
	s.Step = cmp.Or(s.Step, 4<<20)
	return s
}

func (s SyncSizes) valid() bool {
	return 0 < s.Fine && s.Fine <= s.Chunk && s.Chunk <= min(s.Window, disk.MaxRun) && s.Step > 0
}

// SyncProgress is the progress of a resync.
type SyncProgress struct {
	Done            int64            // everything before it is copied
	Same, Different int64            // bytes compared
	End             logfile.Position // latest log end that came with data of the source; zero if nothing was read yet
}

// FullSync makes [from, size) of the disk equal to the source. It compares digests and copies what differs, with many
// requests at a time, while replay and writeback go on. The disk is flushed before each call of progress, whose Done is
// where to start again after a failure.
//
// The disk is consistent when replay has passed end (the sync end): the end of the log after the last chunk was read
// from the source.
//
// In an incremental resync, the argument only marks everything that can differ and that replay does not bring. If it is
// nil, everything is compared.
func (e *Engine) FullSync(
	ctx context.Context, src SyncSource, only *DirtyBitmap, from, size int64, progress func(SyncProgress),
) (end logfile.Position, err error) {
	if from < 0 || from > size || size > e.Size() {
		return end, fmt.Errorf("sync resource %s: %w: range %d..%d, the device ends at %d",
			e.cfg.Resource, syscall.EINVAL, from, size, e.Size())
	}
	if only == nil {
		from = min(from, e.LostFrom()) // the disk may have been too short, or truncated again, after an interrupted sync
	}
	end, err = e.syncer.Run(ctx, src, only, from, size, func(p syncer.Progress) { progress(SyncProgress(p)) })
	if err != nil {
		return end, fmt.Errorf("sync resource %s: %w", e.cfg.Resource, err)
	}
	return end, nil
}

// AnswerQuery appends the answer to a query of another member's resync. The position is that of ReadStable.
func (e *Engine) AnswerQuery(ctx context.Context, q blockquery.SyncQuery, dst []byte) (answer []byte, end logfile.Position, err error) {
	end, err = e.writes.Stable(ctx, func() error {
		if err := e.checkRange(0, q.Ranges[len(q.Ranges)-1].End()); err != nil {
			return err
		}
		source := syncer.Content{ReadAt: e.ReadAt, FindBadBlocks: e.findBadBlocks, Extent: e.intactExtent}
		answer, err = source.Answer(ctx, q, dst)
		return err
	})
	return answer, end, err
}
