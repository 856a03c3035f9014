package device

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"mars/device/internal/disk"
	"mars/device/internal/extent"
	"mars/device/internal/report"
	"mars/device/internal/wait"
	"mars/device/internal/writeback"
	"mars/logfile"
)

// ErrState: the operation is not possible in the present Mode of the engine.
var ErrState = report.ErrState

// Engine is the log, the extent index and the writeback of one resource; see the package comment. All methods are safe
// for concurrent use. Control operations, which change the mode, run one at a time.
type Engine struct {
	cfg    EngineConfig
	log    *slog.Logger
	disk   *Disk
	chain  *logfile.Chain
	idx    *extent.Index
	reader extent.Reader
	rep    *report.Reporter
	size   atomic.Int64

	ctx    context.Context // ends with Close
	cancel context.CancelCauseFunc
	wg     sync.WaitGroup

	ctl     wait.Mutex // one control operation at a time
	damaged error      // the own logs could not be recovered; guarded by ctl

	// logMu is held for reading during an append or a sync of the log, for writing
	// to replace the writer.
	logMu       sync.RWMutex
	writer      *logfile.Writer
	ref         *extent.Log // of the last writer, also after that is closed
	noWriterErr error       // what writers get while writer is nil
	failed      atomic.Pointer[logFailure]

	bypass   bypass
	throttle throttler

	sync       syncer
	confirm    replicaAckWaiter
	replay     replayer
	wb         *writeback.Writeback
	diskWriter *disk.Writer
	grow       grower

	unflushed unflushedRange // by the last full sync; only one runs at a time
	synced    bool           // a full sync of this engine has begun

	mu   sync.Mutex
	mode Mode
}

type logFailure struct{ err report.LogError }

// OpenEngine returns an idle engine. The disk has every write before from, the replay position. Of the records between
// from and dirtyEnd in the same log it can have any part (the dirty zone). A primary calls Recover next, a secondary
// Follow and SetReplay. Reads return the state at the end of the extent index.
func OpenEngine(ctx context.Context, cfg EngineConfig, from logfile.Position, dirtyEnd int64) (*Engine, error) {
	return openEngine(ctx, cfg, from, dirtyEnd, nil)
}

// openEngine is OpenEngine with a hook that runs before anything on the disk is overwritten; nil: none.
func openEngine(ctx context.Context, cfg EngineConfig, from logfile.Position, dirtyEnd int64, beforeOverwrite disk.Hook) (*Engine, error) {
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("open engine: %w", err)
	}
	if from.Log.IsZero() || from.Offset < 0 {
		return nil, fmt.Errorf("open engine: resource %s: no valid replay position (%v)", cfg.Resource, from)
	}
	if err := ctx.Err(); err != nil {
		return nil, context.Cause(ctx)
	}
	e := &Engine{
		cfg:         cfg,
		log:         cfg.Log.With("resource", cfg.Resource),
		disk:        cfg.Disk,
		chain:       cfg.Chain,
		idx:         extent.NewIndex(from, cfg.indexLimits()),
		noWriterErr: fmt.Errorf("resource %s: not primary: %w", cfg.Resource, syscall.ESHUTDOWN),
	}
	e.size.Store(cfg.Size)
	// The engine keeps the values of ctx, but ends with Close only.
	e.ctx, e.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	e.rep = report.New(cfg.Resource, e.log, cfg.Events, e.ctx.Done())
	e.reader = extent.Reader{Index: e.idx, Logs: extent.Logs{Chain: cfg.Chain, Mode: cfg.ReaderMode}, Base: cfg.Disk}
	e.sync.kick = make(chan struct{}, 1)
	e.diskWriter = disk.NewWriter(disk.WriterConfig{
		Disk: cfg.Disk, Regions: cfg.Written, Evidence: cfg.Evidence, BeforeOverwrite: beforeOverwrite,
		Size:     e.Size,
		Unlogged: func() bool { return e.inMode(Draining, Bypassing) },
		Dirty:    func() bool { return e.wb.HasDirtyZone() },
		Wake:     func() { e.wb.Wake() },
	})
	e.wb = writeback.New(e.ctx, writeback.Config{
		Report: e.rep, Index: e.idx, Logs: e.reader.Logs, Disk: cfg.Disk, Writer: e.diskWriter, Journal: cfg.Journal, Lineage: cfg.Lineage,
		Age: cfg.WritebackAge, Jobs: cfg.WritebackJobs, RetryMin: cfg.RetryMin, RetryMax: cfg.RetryMax,
		HoldPatience: cfg.HoldPatience, FullPatience: cfg.FullPatience,
		LogFailed: e.failLog,
		LogFull:   func() bool { f := e.failed.Load(); return f != nil && f.err.Full },
		Primary:   func() bool { return !e.inMode(Idle, Replaying) },
		Yield:     e.sync.yieldToClientSync,
	}, from, dirtyEnd)
	for _, loop := range []func(){e.syncLoop, e.replayLoop, e.wb.Run} {
		e.wg.Go(loop)
	}
	return e, nil
}

// Size is the logical size of the device in bytes.
func (e *Engine) Size() int64 { return e.size.Load() }

// Changed delivers a wake-up after the Status has changed. Wake-ups are coalesced, and only one goroutine may receive
// them.
func (e *Engine) Changed() <-chan struct{} { return e.rep.Changed() }

func (e *Engine) setMode(m Mode) {
	e.mu.Lock()
	e.mode = m
	e.mu.Unlock()
	e.rep.Notify()
}

func (e *Engine) getMode() Mode {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.mode
}

// inMode reports whether the engine is in one of the modes.
func (e *Engine) inMode(modes ...Mode) bool { return slices.Contains(modes, e.getMode()) }

// Close stops the engine. If log and disk are healthy, it first writes everything back and publishes the position,
// within CloseTimeout. Otherwise it returns an error, and the next engine replays the rest from the log. Disk and Chain
// stay open.
func (e *Engine) Close() error {
	e.ctl.Lock()
	defer e.ctl.Unlock()
	if e.getMode() == Closed {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(e.ctx, e.cfg.CloseTimeout,
		fmt.Errorf("close resource %s: writeback not finished within %v; the rest is in the log", e.cfg.Resource, e.cfg.CloseTimeout))
	defer cancel()
	var err error
	mode, diskErr := e.getMode(), e.wb.Err()
	switch mode {
	case Logging, LogFailed, Draining, Bypassing:
		err = e.stopWriting()
	}
	e.replay.setOn(false)
	switch {
	case err != nil:
	case diskErr != nil:
		err = fmt.Errorf("close resource %s: not written back, the rest is in the log: %w", e.cfg.Resource, diskErr)
	case !e.wb.Repaired():
		err = fmt.Errorf("close resource %s: the disk is inconsistent, it has parts of the log up to %d that is not here", e.cfg.Resource, e.wb.DirtyZoneEnd())
	default:
		err = e.waitWrittenBack(ctx, true)
	}
	e.stop()
	return err
}

// Abandon stops the engine as a kill of the process would: it writes nothing back, and the rest stays in the log.
// Running operations return an error.
func (e *Engine) Abandon() {
	e.cancel(report.ErrClosed)
	e.ctl.Lock()
	defer e.ctl.Unlock()
	if e.getMode() != Closed {
		e.stop()
	}
}

// stop ends the goroutines and all waiting requests. It writes nothing back.
func (e *Engine) stop() {
	e.cancel(report.ErrClosed)
	e.replay.wake()
	e.wg.Wait()
	e.grow.stopAnd(func() {})
	e.diskWriter.EndHold(report.ErrClosed)
	e.bypass.mu.Lock() // waits for requests that use the disk
	e.bypass.close()
	e.bypass.mu.Unlock()
	e.logMu.Lock()
	if e.writer != nil {
		e.writer.Close()
		e.writer, e.noWriterErr = nil, report.ErrClosed
	}
	e.noWriterErr = report.ErrClosed
	e.logMu.Unlock()
	e.replay.close()
	e.sync.finish(report.ErrClosed)
	e.confirm.close(report.ErrClosed)
	e.setMode(Closed)
}
