package syncer

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"mars/device/internal/disk"
	"mars/device/internal/report"
	"mars/internal/format/blockquery"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/wait"
	"mars/internal/sys/window"
	"mars/logfile"
)

// Config has the parts of an engine that a resync uses.
type Config struct {
	Report *report.Reporter
	Disk   *disk.Disk
	Writer *disk.Writer
	Local  Content
	Index  *extent.Index
	Budget *window.Budget // may be nil

	// Replayed returns a position after all records that have touched a disk.Chunk.
	Replayed func() logfile.Position

	Chunk, Fine, Window, Step int64         // see device.SyncSizes
	RetryMin                  time.Duration // first pause after a failed flush
}

// Progress is how far a resync has come; see device.SyncProgress.
type Progress struct {
	Done            int64
	Same, Different int64
	End             logfile.Position
}

// Syncer runs the resyncs of an engine, one at a time. It remembers what an interrupted one has not flushed.
type Syncer struct {
	Config
	begun     bool
	epoch     uint64       // of the disk, before unflushed was written
	unflushed extent.Range // can have writes that no flush has covered
	badBlocks extent.Range // the page cache can show data there that the disk has lost, so all of it counts as different
}

// run is one call of Syncer.Run.
type run struct {
	*Syncer
	src      blockquery.SyncSource
	only     *disk.DirtyBitmap // what can differ; nil: everything
	size     int64
	progress func(Progress)
	// key makes the digests. Clients do not know it, so they cannot write two different blocks with the same digest.
	key     []byte
	reading chan struct{} // a token for each of localReaders

	mu       sync.Mutex
	now      Progress // Done is written, but maybe not flushed
	advanced wait.Signal
}

// maxRanges limits a query to about eight seconds of a disk with spindles.
const maxRanges = 1024

// Run runs one resync; see device.Engine.FullSync.
func (s *Syncer) Run(
	ctx context.Context, src blockquery.SyncSource, only *disk.DirtyBitmap, from, size int64, progress func(Progress),
) (logfile.Position, error) {
	r := &run{Syncer: s, only: only, size: size, progress: progress, key: make([]byte, blockquery.KeyLen), src: src,
		reading: make(chan struct{}, localReaders)}
	rand.Read(r.key)
	if !s.begun {
		// An earlier marsd may have been killed before its last flush, so what looks right can be in the page cache only.
		s.begun = true
		s.epoch = s.Disk.Epoch()
		s.unflushed = extent.Between(from, size)
	}
	if only == nil {
		if err := s.Writer.ForgetEmpty(extent.Between(from, size)); err != nil {
			return logfile.Position{}, err
		}
	}
	flushed, err := r.pass(ctx, from)
	retry := wait.Backoff{Min: 2 * s.RetryMin, Max: math.MaxInt64}
	for try := 1; errors.Is(err, errFlush) && try < maxFlushTries; try++ {
		if retry.Sleep(ctx) != nil {
			break
		}
		flushed, err = r.pass(ctx, flushed)
	}
	if errors.Is(err, errFlush) {
		err = r.noteDiskError(err)
	}
	if err != nil {
		return r.now.End, fmt.Errorf("at %d: %w", flushed, err)
	}
	return r.now.End, s.Writer.Synced(from, size)
}

// pass runs the stages from an offset on, until they are complete or one fails. It returns how much is flushed.
func (r *run) pass(ctx context.Context, from int64) (flushed int64, err error) {
	from = r.settleUnflushed(from)
	defer r.Writer.EndSync()
	if err := r.Writer.BeginSync(from); err != nil {
		return from, err
	}
	r.now.Done = from
	stages, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	p := &pipeline{run: r, stop: stop, planned: from,
		compares: window.New(stages, r.Budget, compareJobs), copies: window.New(stages, r.Budget, copyJobs)}
	p.compares.StartWith(compareJobs * disk.MaxRun) // their answers are small
	p.copies.StartWith(r.Chunk)                     // on a slow network, several copies would end late and together
	f := &flusher{run: r, flushed: from}
	var flushing sync.WaitGroup
	flushing.Go(func() { p.fail(f.follow(stages)) })
	p.fail(p.plan(stages, from))
	p.fail(p.compares.Wait())
	p.fail(p.copies.Wait())
	err = context.Cause(stages)
	stop(nil)
	flushing.Wait()
	err = f.finish(ctx, err)
	r.unflushed = extent.Between(f.flushed, p.planned)
	r.badBlocks = extent.Between(max(r.badBlocks.Off, f.flushed), r.badBlocks.End())
	return f.flushed, err
}

// pipeline connects the stages of one pass.
type pipeline struct {
	*run
	compares, copies *window.Window
	stop             context.CancelCauseFunc
	planned          int64 // no stage has written after it
}

// fail cancels all stages, unless err is nil. It returns err.
func (p *pipeline) fail(err error) error {
	if err != nil {
		p.stop(err)
	}
	return err
}

// ask asks the source, checks the length of its answer, and notes the end of its log.
func (r *run) ask(ctx context.Context, q blockquery.SyncQuery, dst []byte) ([]byte, error) {
	answer, end, err := r.src.Ask(ctx, q, dst)
	switch n := int64(len(answer)); {
	case badblocks.IsLoss(err): // it comes with the end of the log, too
	case err != nil:
		return answer, err
	case q.Kind == blockquery.Digests && n != q.Pieces()*blockquery.SumLen:
		return nil, fmt.Errorf("source sent %d digests for %d chunks", n/blockquery.SumLen, q.Pieces())
	case q.Kind == blockquery.Read && n != q.Ranges.Bytes():
		return nil, fmt.Errorf("source sent %d bytes instead of %d", n, q.Ranges.Bytes())
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if extent.After(end, r.now.End) {
		r.now.End = end
	}
	return answer, err
}

// count adds bytes that were equal, and bytes that were made equal.
func (r *run) count(same, different int64) {
	r.Report.Counters.SyncSame.Add(same)
	r.Report.Counters.SyncDifferent.Add(different)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.now.Same, r.now.Different = r.now.Same+same, r.now.Different+different
}

// advance notes that everything before an offset is written.
func (r *run) advance(done int64) {
	r.mu.Lock()
	r.now.Done = done
	r.mu.Unlock()
	r.advanced.Fire()
}

func (r *run) present() Progress {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.now
}

// noteDiskError puts an error of this node's disk into the Status: writeback would not report it.
func (r *run) noteDiskError(err error) error {
	if err == nil || errors.Is(err, snapshot.ErrSyncPaused) {
		return err
	}
	err = r.Disk.DetectFullPool(err)
	r.Report.SyncFailed(err)
	return diskError{err}
}

// diskError is an error that noteDiskError has reported.
type diskError struct{ error }

func (e diskError) Unwrap() error { return e.error }
