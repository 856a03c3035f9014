package syncer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mars/internal/format/extent"
	"mars/internal/format/syncquery"
	"mars/internal/sys/wait"
)

const (
	flushPause    = 100 * time.Millisecond // least time between two flushes
	slowStep      = time.Second            // after this time, less than a step is reported, too
	maxFlushTries = 5                      // passes that end with errFlush before the sync fails
)

// errFlush ends a pass. The next one writes again what was not flushed.
var errFlush = errors.New("the copy is not durable")

// flusher makes durable and reports what one pass has written.
type flusher struct {
	*run
	flushed int64
}

// settleUnflushed flushes the writes of the last pass, or notes that the disk can have lost them. It returns where the
// next pass begins.
func (s *Syncer) settleUnflushed(from int64) int64 {
	if u := s.unflushed; u.Len <= 0 {
		s.epoch = s.Disk.Epoch()
	} else if s.Disk.FlushSince(s.epoch) != nil {
		if s.lost.Len > 0 {
			u = extent.Between(min(u.Off, s.lost.Off), max(u.End(), s.lost.End()))
		}
		s.lost, s.epoch = u, s.Disk.Epoch()
	}
	s.unflushed = (extent.Range{})
	if s.lost.Len > 0 {
		return min(from, s.lost.Off)
	}
	return from
}

// follow reports each step that the copy has written, except the last one. It ends with an error or with ctx.
func (f *flusher) follow(ctx context.Context) (err error) {
	for last := time.Now(); err == nil; {
		advanced, done := f.advanced.Wait(), f.present().Done
		if due := done-f.flushed >= f.Step || (done > f.flushed && time.Since(last) >= slowStep); !due || done == f.size {
			err = wait.For(ctx, advanced)
		} else if err = f.report(ctx, done); err == nil {
			last, err = time.Now(), wait.Sleep(ctx, flushPause)
		}
	}
	return err
}

// finish reports the last step after the stages have ended with err. If the source has failed, it reports as much as is
// possible without the source, so that the next sync continues there.
func (f *flusher) finish(ctx context.Context, err error) error {
	if err == nil {
		return f.report(ctx, f.size)
	}
	_, ofDisk := errors.AsType[diskError](err)
	if now := f.present(); now.Done > f.flushed && !ofDisk && !errors.Is(err, errFlush) && ctx.Err() == nil && f.endCoversReplay() {
		return errors.Join(err, f.flush(now.Done))
	}
	return err
}

// report is flush after the end of the source's log is known.
func (f *flusher) report(ctx context.Context, done int64) error {
	if !f.endCoversReplay() { // each answer brings the end
		q := syncquery.Query{Kind: syncquery.Read, Ranges: extent.Ranges{{Len: min(512, f.size)}}}
		if _, err := f.ask(ctx, q, nil); err != nil {
			return err
		}
	}
	return f.flush(done)
}

// endCoversReplay reports whether the known end of the source's log is at or after each replayed record. The sync has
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
