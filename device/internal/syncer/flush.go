package syncer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mars/internal/format/blockquery"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/internal/sys/wait"
)

const (
	flushPause    = 100 * time.Millisecond // least time between two flushes
	slowStep      = time.Second            // after this time, less than a step is reported, too
	maxFlushTries = 5                      // passes that end with errFlush before the resync fails
)

// errFlush ends a pass. The next one writes again what was not flushed.
var errFlush = errors.New("the copy is not durable")

// flusher makes durable and reports what one pass has written.
type flusher struct {
	*run
	flushed int64
}

// settleUnflushed flushes the writes of the last pass, or notes that the disk may have lost them. It returns where the
// next pass begins.
func (s *Syncer) settleUnflushed(from int64) int64 {
	if u := s.unflushed; u.Len <= 0 {
		s.epoch = s.Disk.Epoch()
	} else if s.Disk.FlushSince(s.epoch) != nil {
		if s.badBlocks.Len > 0 {
			u = extent.Between(min(u.Off, s.badBlocks.Off), max(u.End(), s.badBlocks.End()))
		}
		s.badBlocks = u
		s.epoch = s.Disk.Epoch()
	}
	s.unflushed = extent.Range{}
	if s.badBlocks.Len > 0 {
		return min(from, s.badBlocks.Off)
	}
	return from
}

// follow reports each step that the copy has written, except the last one. It ends with an error or with ctx.
func (f *flusher) follow(ctx context.Context) error {
	last := time.Now()
	for {
		advanced := f.advanced.Wait()
		done := f.present().Done
		slow := done > f.flushed && time.Since(last) >= slowStep
		due := done-f.flushed >= f.Step || slow
		if !due || done == f.size {
			if err := wait.For(ctx, advanced); err != nil {
				return err
			}
			continue
		}
		if err := f.report(ctx, done); err != nil {
			return err
		}
		last = time.Now()
		if err := wait.Sleep(ctx, flushPause); err != nil {
			return err
		}
	}
}

// finish reports the last step after the stages have ended with err. If the source has failed, it reports as much as is
// possible without the source, so that the next resync continues there.
func (f *flusher) finish(ctx context.Context, err error) error {
	if err == nil {
		return f.report(ctx, f.size)
	}
	_, ofDisk := errors.AsType[diskError](err)
	sourceFailed := !ofDisk && !errors.Is(err, errFlush) && ctx.Err() == nil
	if now := f.present(); sourceFailed && now.Done > f.flushed && f.endCoversReplay() {
		return errors.Join(err, f.flush(now.Done))
	}
	return err
}

// report flushes and reports the progress, once the end of the source's log is known.
func (f *flusher) report(ctx context.Context, done int64) error {
	if !f.endCoversReplay() { // each answer brings the end
		q := blockquery.SyncQuery{Kind: blockquery.Read, Ranges: extent.Ranges{{Len: min(512, f.size)}}}
		if _, err := f.ask(ctx, q, nil); err != nil && !badblocks.IsLoss(err) {
			return err
		}
	}
	return f.flush(done)
}

// endCoversReplay reports whether the known end of the source's log is at or after each replayed record. The resync has
// left the bytes of those records to writeback, so the disk is not consistent before them.
func (f *flusher) endCoversReplay() bool {
	end := f.present().End
	return !end.Log.IsZero() && !extent.After(f.Replayed(), end)
}

// flush makes everything before done durable, and reports that.
func (f *flusher) flush(done int64) error {
	if err := f.Disk.FlushSince(f.epoch); err != nil {
		return fmt.Errorf("%w: %w", errFlush, err)
	}
	f.Report.SyncWorked()
	if done <= f.flushed {
		return nil
	}
	if err := f.Writer.StepSynced(f.flushed, done-f.flushed); err != nil {
		return err
	}
	now := f.present()
	f.flushed, now.Done = done, done
	f.progress(now)
	return nil
}
