package device

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"mars/device/internal/disk"
	"mars/device/internal/logging"
	"mars/device/internal/logio"
	"mars/device/internal/readrepair"
	"mars/device/internal/replay"
	"mars/device/internal/report"
	"mars/device/internal/syncer"
	"mars/device/internal/writeback"
	"mars/internal/format/volume"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// ErrState: the operation is not possible in the present Mode of the engine.
var ErrState = report.ErrState

// Engine stores the data of one resource on this node: it logs or replays writes, answers reads, and writes back to the
// disk. It decides which of its parts run; see the package comment. All methods are safe for concurrent use. Control
// operations, which change the mode, run one at a time.
type Engine struct {
	cfg    EngineConfig
	disk   *Disk
	size   atomic.Int64
	layout atomic.Pointer[volume.Layout] // of size bytes

	ctx    context.Context // ends with Close
	cancel context.CancelCauseFunc
	wg     sync.WaitGroup

	// The parts, from the clients down to the disk.
	throttle     throttler
	writes       *logging.Router
	logging      *logging.Log
	bypass       *logging.Bypass
	confirm      *logging.ConfirmWaiter
	replay       *replay.Replayer
	readRepair   *readrepair.Reader // nil: there are no replicas
	syncer       *syncer.Syncer
	readRepairer readRepairer
	logs         logio.Logs   // never waits for another member
	reader       logio.Reader // gets bad sectors from replicas
	ownReader    logio.Reader // reads the disk as it is
	syncReader   logio.Reader // for a resync, whose reads must not keep its writes in the page cache
	warmBytes    int64        // how much of the end of the current log is assumed to be in the page cache
	idx          *extent.Index
	wb           *writeback.Writeback
	grow         grower
	prober       prober
	gracePeriod  *report.GracePeriod
	diskWriter   *disk.Writer
	rep          *report.Reporter

	ctl     wait.Mutex // one control operation at a time
	damaged error      // this node's logs could not be recovered; guarded by ctl

	recording wait.Mutex // held while the dirty bitmap is extended
	filling   wait.Mutex // held while checksums are computed

	mu   sync.Mutex
	mode Mode
}

// OpenEngine returns an idle engine. The disk has every write before from, the replay position. Of the records between
// from and dirtyEnd in the same log it can have any part (the dirty zone). A primary calls Recover next, a secondary
// Follow and SetReplay. Reads return the state at the end of the extent index.
func OpenEngine(ctx context.Context, cfg EngineConfig, from logfile.Position, dirtyEnd int64) (*Engine, error) {
	return openEngine(ctx, cfg, from, dirtyEnd, nil)
}

// openEngine opens an engine with a hook that runs before anything on the disk is overwritten. The hook may be nil.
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
	e := &Engine{cfg: cfg, disk: cfg.Disk}
	e.storeSize(cfg.Size)
	cfg.Disk.LimitCache(cfg.PageCache)
	// The engine keeps the values of ctx, but ends with Close only.
	e.ctx, e.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	cfg.Disk.TrackChecksums(cfg.Checksums, cfg.Empty, cfg.Size, from, dirtyEnd, cfg.Log)
	beforeOverwrite, err := e.attachSnapshots(
		snapshot.Zone{Log: from.Log, Min: from.Offset, End: max(from.Offset, dirtyEnd)}, beforeOverwrite)
	if err != nil {
		e.cancel(err)
		e.closeChecksums(false)
		return nil, fmt.Errorf("open engine: resource %s: %w", cfg.Resource, err)
	}
	beforeOverwrite = e.trackUnloggedWrites(beforeOverwrite)
	e.assemble(from, dirtyEnd, beforeOverwrite)
	e.attachEditSigns(from, dirtyEnd)
	// The probe changes the times of the images, which were just compared. If the disk hangs, its status reports that.
	_ = e.disk.ProbeImages()
	follower{e}.limitMemtables()
	for _, loop := range []func(){e.writes.Run, e.replay.Run, e.wb.Run, e.prober.run} {
		e.wg.Go(loop)
	}
	if e.readRepair != nil {
		e.wg.Go(e.readRepair.Run)
	}
	return e, nil
}

// Size is the logical size of the device in bytes; with further volumes, that of their address space.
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

// setLogFailed changes the mode after a failure of the log, unless logging has ended already.
func (e *Engine) setLogFailed() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mode == Logging {
		e.mode = LogFailed
	}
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
	e.replay.SetOn(false)
	switch {
	case err != nil:
	case diskErr != nil:
		err = fmt.Errorf("close resource %s: not written back, the rest is in the log: %w", e.cfg.Resource, diskErr)
	case !e.wb.Repaired():
		err = fmt.Errorf("close resource %s: the disk is inconsistent, it has parts of the log up to %d that is not here",
			e.cfg.Resource, e.wb.DirtyZoneEnd())
	default:
		err = e.waitWrittenBack(ctx, true)
	}
	e.stop(err == nil)
	return err
}

// Abandon stops the engine as a kill of the process would: it writes nothing back, and the rest stays in the log.
// Running operations return an error.
func (e *Engine) Abandon() {
	e.cancel(report.ErrClosed)
	e.ctl.Lock()
	defer e.ctl.Unlock()
	if e.getMode() != Closed {
		e.stop(false)
	}
}

// stop ends the goroutines and all waiting requests. It writes nothing back. clean: the disk has everything.
func (e *Engine) stop(clean bool) {
	e.cancel(report.ErrClosed)
	e.replay.Wake()
	e.wg.Wait()
	e.recording.Lock() // the next engine opens the same files
	defer e.recording.Unlock()
	e.grow.stopAnd(func(int64) {})
	e.diskWriter.EndFreeze(report.ErrClosed)
	e.diskWriter.CancelBlockRepairs()
	e.bypass.Close()
	e.logging.Abandon()
	e.replay.Close()
	e.writes.Close()
	e.confirm.Close(report.ErrClosed)
	e.diskWriter.CloseEmpty(clean) // first, so that the snapshots sample the same blocks as at their next Attach
	e.detachSnapshots()
	e.detachEditSigns(clean)
	e.closeChecksums(clean)
	if clean {
		e.diskWriter.SaveSectors()
	}
	e.setMode(Closed)
}
