// Package writeback carries logged writes to the disk in device order, which is cheaper than their random order. Each
// cycle writes one memtable of the extent index, and then publishes the position of the disk.
package writeback

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"mars/device/internal/disk"
	"mars/device/internal/logio"
	"mars/device/internal/report"
	"mars/internal/format/lineage"
	"mars/internal/storage/extent"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// Checkpointer publishes the replay position of the disk; device.PositionStore describes its methods.
type Checkpointer interface {
	Dirty(log logfile.Name, min, end int64) error
	Checkpoint(log logfile.Name, min, end int64) error
}

// Config has the parts and settings of a Writeback; device.EngineConfig describes the settings.
type Config struct {
	Report       *report.Reporter
	Index        *extent.Index
	Logs         logio.Logs
	Disk         *disk.Disk  // is flushed directly, and written only through Writer
	Repaired     io.ReaderAt // reads Disk, and repairs it with the data of other members
	Writer       *disk.Writer
	Checkpointer Checkpointer
	Lineage      *lineage.Tracker

	Age                time.Duration // of the oldest dirty data at which a cycle starts
	Batch              bool          // a steady trickle of writes is batched; see trickle
	Jobs               int           // batches of disk writes in flight
	Window             int64         // bytes of log that a cycle needs in the page cache at a time; 0: no limit
	RetryMin, RetryMax time.Duration
	FreezeTimeout      time.Duration
	FullTimeout        time.Duration
	FailureTimeout     time.Duration // how long errors must last to be a failure of the disk

	// LogFailed is called when the sync of a log that is being written has failed. It returns the error of the cycle.
	LogFailed func(*logfile.Writer, error) error
	// LogFull reports whether the log has failed for lack of space.
	LogFull func() bool
	// Primary reports whether those that wait for room in the index are clients or recovery, and not replay.
	Primary func() bool
	// Fetch fills parts of p, which begins at off, with their content at a position, and returns those that no member has.
	Fetch func(ctx context.Context, p []byte, off int64, parts extent.Ranges, at logfile.Position) (missing extent.Ranges, why error)
	// Yield waits for a short time while clients wait for a sync of the log.
	Yield     func(context.Context)
	Snapshots Snapshots
}

// Snapshots follow the cycles of writeback. Writer.Turn is held during each call, and after an error the cycle is
// repeated. After a crash a call can be repeated, too.
type Snapshots interface {
	// BeforeMemtable is called when the records of a memtable are durable, before the disk is changed.
	BeforeMemtable(l *extent.Memtable) error
	// AtBarrier is called when the disk is flushed at a barrier, before that position is published. Unless exact, a
	// crash has left later writes on the disk.
	AtBarrier(token string, at logfile.Position, exact bool) error
	// Needs reports whether AtBarrier has to be called for a barrier even if the disk is full.
	Needs(token string) bool
	// AtPosition is called when a position without a dirty zone has been published.
	AtPosition(at logfile.Position)
}

// Writeback writes the memtables of the index to the disk, oldest first, and keeps the position of the disk. It is safe
// for concurrent use.
type Writeback struct {
	cfg Config
	ctx context.Context
	rep *report.Reporter
	idx *extent.Index

	kick        chan struct{}
	forced      atomic.Int32 // callers that wait until the disk has everything
	hurried     atomic.Bool  // the next cycle is wanted at once
	blockRepair wait.Mutex   // held while a job repairs blocks
	sizer       unitSizer
	trickle     trickle

	// used only by the holder of Writer.Turn.
	announced    int64         // end of the dirty zone that was published, in the log of applied
	flushEpoch   uint64        // of the disk, at the last forgetUnflushed
	waitingSince time.Time     // since when clients or a control operation have been waiting for a freeze; zero: none is
	jobsEnded    chan struct{} // closed when the latest jobs have ended; nil: there were none

	frozen atomic.Bool // the result of the last checkFreeze

	mu              sync.Mutex
	applied         logfile.Position
	dirtyEnd        int64
	diskErr         error
	diskFullSince   time.Time // since when diskErr is a lack of space
	failingSince    time.Time // first error of the disk since the last complete cycle; zero: none
	lackingSince    time.Time // likewise for data that no member has supplied
	checkpointerErr error
}

// New returns the Writeback of a disk that has everything before from, and a dirty zone up to dirtyEnd. It works until
// ctx ends. The caller starts Run.
func New(ctx context.Context, cfg Config, from logfile.Position, dirtyEnd int64) *Writeback {
	dirtyEnd = max(from.Offset, dirtyEnd)
	return &Writeback{cfg: cfg, ctx: ctx, rep: cfg.Report, idx: cfg.Index, kick: make(chan struct{}, 1),
		announced: dirtyEnd, applied: from, dirtyEnd: dirtyEnd}
}

// Wake makes the loop check whether a cycle is due.
func (w *Writeback) Wake() {
	wait.TrySend(w.kick)
}

// Hurry starts a cycle at once, for example because a writer waits for room in the index.
func (w *Writeback) Hurry() {
	if !w.hurried.Swap(true) {
		w.Wake()
	}
}

// HurryAlways starts a cycle at once, for callers that wait without a limit.
func (w *Writeback) HurryAlways() error {
	w.Hurry()
	return nil
}

// Force makes writeback go on without waiting for age or size, until the returned function is called.
func (w *Writeback) Force() (done func()) {
	w.forced.Add(1)
	w.Wake()
	return func() { w.forced.Add(-1) }
}

// Run writes memtables back, and repeats failed cycles, until the context of New ends.
func (w *Writeback) Run() {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	retry := wait.Backoff{Min: w.cfg.RetryMin, Max: w.cfg.RetryMax}
	for w.ctx.Err() == nil {
		did, ok, due := w.RunCycle()
		if !did {
			if due > 0 {
				timer.Reset(due)
			} else {
				timer.Stop()
			}
			select {
			case <-w.kick:
			case <-timer.C:
			case <-w.ctx.Done():
			}
			continue
		}
		if ok {
			retry.Reset()
			continue
		}
		w.pause(retry.Next())
	}
}
