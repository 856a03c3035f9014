// Package replay applies logs, by adding their records to the extent index; writeback then carries them to the disk. A
// secondary replays fetched logs, and a primary replays its own logs in crash recovery.
package replay

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"mars/device/internal/disk"
	"mars/device/internal/logio"
	"mars/device/internal/report"
	"mars/device/internal/writeback"
	"mars/internal/format/lineage"
	"mars/internal/format/volume"
	"mars/internal/storage/extent"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// Config has the parts and settings of a Replayer; device.EngineConfig describes the settings.
type Config struct {
	Report    *report.Reporter
	Index     *extent.Index
	Logs      logio.Logs
	Writeback *writeback.Writeback
	Writer    *disk.Writer // learns which ranges records touch
	Lineage   *lineage.Tracker

	Host           string
	Now            func() time.Time
	RecordAge      func(at logfile.Position, stamp time.Time) time.Duration
	IndexLimit     int
	RepairInterval time.Duration

	Size       func() int64         // of the device
	Layout     func() volume.Layout // of the device
	Allowed    func() bool          // Run may add records to the index: the engine is no primary
	Recovering func() bool          // Recover runs
}

// Replayer adds the records of a fetched log to the index as soon as they are durable
// on this node.
type Replayer struct {
	cfg   Config
	ctx   context.Context
	rep   *report.Reporter
	idx   *extent.Index
	chain *logfile.Chain
	wb    *writeback.Writeback

	announced     atomic.Int64 // the largest size that AnnounceGrowth was called with
	growthAwaited atomic.Bool
	obeysLayouts  atomic.Bool            // see AnnounceLayout
	postponed     atomic.Int64           // see AnnounceLayout
	layoutAwaited atomic.Pointer[string] // the layout record before which replay waits; nil: none

	adding sync.Mutex // held from disk.Writer.Touch until the record is in the index

	// Turn is held while records are added to the index: by the loop for one portion, by Recover for its
	// whole run.
	Turn   wait.Mutex
	reader *logfile.Reader // of the log at the end of the index; guarded by Turn
	upTo   int64           // where reader ends; guarded by Turn
	maxPos int64           // the device size by which reader checks records; guarded by Turn
	name   logfile.Name    // of the log of reader; guarded by Turn
	held   *heldRecord     // the last record of reader, if it has to wait; guarded by Turn
	delay  atomic.Int64    // minimum age of records, in nanoseconds
	torn   atomic.Int64    // the durable length of the log, if it ends inside a record, else 0

	mu     sync.Mutex
	on     bool
	limit  logfile.Position // records of that log after it are not replayed; zero: no limit
	err    error            // why replay has stopped
	cancel context.CancelFunc
	woken  bool
}

// New returns a Replayer that is switched off. It works until ctx ends. The caller starts Run.
func New(ctx context.Context, cfg Config) *Replayer {
	return &Replayer{cfg: cfg, ctx: ctx, rep: cfg.Report, idx: cfg.Index, chain: cfg.Logs.Chain, wb: cfg.Writeback}
}

// heldRecord is a record that was read, and waits for its delay or for a layout.
type heldRecord struct {
	rec     logfile.Record // without its data
	x       extent.Extent
	barrier string // its token, if it is a barrier
}

// errReplayDelay: the delay of the next record is not over.
var errReplayDelay = errors.New("the next record is not old enough")

// maxPortion is how many records are replayed before the settings are checked again.
const maxPortion = 512

// PortionSize returns how many records are replayed at a time: maxPortion, or fewer if the index is small.
func (r *Replayer) PortionSize() int { return min(maxPortion, r.cfg.IndexLimit/16) }

// Wake makes the loop check its settings.
func (r *Replayer) Wake() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.woken = true
	if r.cancel != nil {
		r.cancel()
	}
}

// SetOn switches replay on or off, and clears an error. A dirty zone is repaired also while replay is off.
func (r *Replayer) SetOn(on bool) {
	r.mu.Lock()
	r.on = on
	r.mu.Unlock()
	r.adjustTail()
	r.Retry()
}

// adjustTail lets fetched records stay in memory while they are replayed at once.
func (r *Replayer) adjustTail() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.chain.Tail().WantCopies(r.on && r.delay.Load() == 0)
}

// Retry clears an error, because the log may have been repaired.
func (r *Replayer) Retry() {
	r.mu.Lock()
	r.err = nil
	r.mu.Unlock()
	r.Wake()
}

// Restart clears an error, and reads the log again with a new reader.
func (r *Replayer) Restart() {
	r.Turn.Lock()
	r.closeReader()
	r.Turn.Unlock()
	r.Retry()
}

// State returns the switch, and why replay has stopped.
func (r *Replayer) State() (on bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.on, r.err
}

// wakeableContext returns a context for one wait, which Wake ends. The loop calls it before it checks its settings, so
// that no change is missed.
func (r *Replayer) wakeableContext(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cancel = cancel
	if r.woken {
		r.woken = false
		cancel()
	}
	return ctx, cancel
}

// Close closes the log that is being read. The next engine finds no records in memory, and so checks the files.
func (r *Replayer) Close() {
	r.chain.Tail().WantCopies(false)
	r.chain.Tail().Clear()
	r.Turn.Lock()
	defer r.Turn.Unlock()
	r.closeReader()
}

// closeReader requires Turn.
func (r *Replayer) closeReader() {
	if r.reader != nil {
		r.reader.Close()
		r.reader, r.held = nil, nil
	}
}

// next is the offset of the first record that is not in the index. Turn is held, and there is a reader.
func (r *Replayer) next() int64 {
	if r.held != nil {
		return r.held.rec.Offset
	}
	return r.reader.Offset()
}

// SetDelay makes replay leave out records that are younger than d; see device.Engine.SetReplayDelay.
func (r *Replayer) SetDelay(d time.Duration) {
	if r.delay.Swap(int64(d)) != int64(d) {
		r.adjustTail()
		r.Wake()
	}
}

// SetLimit makes replay of one log stop at an offset; see device.Engine.SetReplayLimit.
func (r *Replayer) SetLimit(limit logfile.Position) {
	r.mu.Lock()
	changed := r.limit != limit
	r.limit = limit
	r.mu.Unlock()
	if changed {
		r.Retry() // the limit may exclude a record that caused an error
	}
}

// limited is size, or the limit of log if that is smaller.
func (r *Replayer) limited(log logfile.Name, size int64) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.limit.Log == log {
		return min(size, r.limit.Offset)
	}
	return size
}

// NextLog continues in another log, after the current one has been applied to its end; see device.Engine.NextLog.
func (r *Replayer) NextLog(name logfile.Name) error {
	r.Turn.Lock()
	defer r.Turn.Unlock()
	cur := r.idx.End()
	switch {
	case name == cur.Log:
		return nil
	case name.Seq <= cur.Log.Seq: // numbers may be left out: the caller knows what follows
		return r.rep.StateErr("next log "+name.String(), "it does not follow "+cur.Log.String())
	case !r.wb.Repaired():
		return r.rep.StateErr("next log "+name.String(), fmt.Sprintf("the dirty zone up to %v,%d is not repaired",
			cur.Log, r.wb.DirtyZoneEnd()))
	}
	size, err := r.chain.Size(cur.Log)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	size = r.limited(cur.Log, size)
	if cur.Offset < size {
		return r.rep.StateErr("next log "+name.String(), fmt.Sprintf("%v has not been applied to its end at %d", cur, size))
	}
	if err := r.cfg.Lineage.Continue(cur, name); err != nil {
		return err
	}
	r.closeReader()
	r.openMemtable(&extent.Log{Name: name})
	return nil
}

// openMemtable starts a memtable for another log.
func (r *Replayer) openMemtable(ref *extent.Log) {
	r.idx.BeginLog(ref)
	r.Retry()
	r.wb.Wake()
	r.rep.Notify()
}

// AnnounceGrowth makes replay wait before a record that needs a device of up to size bytes, and not take it for damage.
// Calls must not overlap.
func (r *Replayer) AnnounceGrowth(size int64) {
	if size > r.announced.Load() {
		r.announced.Store(size)
		r.Retry() // such a record may have stopped it already
	}
}

// WaitsForGrowth reports whether the next record lies after the end of the device.
func (r *Replayer) WaitsForGrowth() bool { return r.growthAwaited.Load() }

// Torn is the durable length of the log if that ends inside a record, else 0.
func (r *Replayer) Torn() int64 { return r.torn.Load() }

// End returns the end of the index while no record is being added.
func (r *Replayer) End() logfile.Position {
	r.adding.Lock()
	defer r.adding.Unlock()
	return r.idx.End()
}
