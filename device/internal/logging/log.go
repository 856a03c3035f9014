// Package logging is the write path of a primary. The Router takes requests and passes them to the Log, which appends
// them and adds them to the extent index. In emergency mode the Bypass writes them to the disk instead.
package logging

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"mars/device/internal/disk"
	"mars/device/internal/logio"
	"mars/device/internal/report"
	"mars/device/internal/writeback"
	"mars/internal/format/lineage"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// Config has the parts and settings of a Log, its Bypass and its Router; device.EngineConfig describes the settings.
type Config struct {
	Report    *report.Reporter
	Index     *extent.Index
	Limits    extent.Limits // of Index
	Logs      logio.Logs
	Writeback *writeback.Writeback
	Disk      *disk.Disk // is flushed directly, and written only through Writer
	Writer    *disk.Writer
	Confirm   *ConfirmWaiter
	Lineage   *lineage.Tracker

	Host           string
	Now            func() time.Time
	MaxRecord      int
	LogFill        logfile.Fill
	ZeroesAsWrites bool
	SyncAlways     bool // each write is durable before it is acknowledged
	SyncNever      bool // FLUSH is answered without a sync
	SyncInterval   time.Duration
	RotateTimeout  time.Duration
	DirectTimeout  time.Duration
	Timeout        *report.GracePeriod
	FullFails      bool
	Granule        int64 // in which writes of emergency mode are recorded, in bytes

	Size       func() int64                  // of the device
	CheckRange func(off, length int64) error // fails if the range is not within the device
	Draining   func() bool                   // the log is suspended, and emergency mode has not begun yet
	Started    func()                        // called when a log begins, except by Rotate, before its first write
	Failed     func()                        // called once when a log has failed
}

// parts is what Log, Bypass and Router have in common.
type parts struct {
	cfg   *Config
	ctx   context.Context
	rep   *report.Reporter
	idx   *extent.Index
	chain *logfile.Chain
	wb    *writeback.Writeback
}

// Log appends to the current log of a primary, and adds the records to the index. The caller runs the methods that
// start, change or end a log one at a time; all others are safe for concurrent use.
type Log struct {
	parts

	// mu is held for reading during an append or a sync of the log, for writing
	// to replace the writer.
	mu          sync.RWMutex
	writer      *logfile.Writer
	ref         *extent.Log // of the last writer, also after that is closed
	noWriterErr error       // what writers get while writer is nil
	starts      uint64      // how often a log was started, except by Rotate
	failed      atomic.Pointer[logFailure]

	limit    atomic.Pointer[sizeLimit]
	sync     syncer
	throttle *throttle
	pacedAt  atomic.Pointer[time.Time] // when keepPaceWithDisk has last delayed a batch; nil: never
	watches  watches                   // of rewrites
}

type logFailure struct{ err report.LogError }

// NewLog returns a Log that refuses writes until Start. It works until ctx ends.
func NewLog(ctx context.Context, cfg Config) *Log {
	l := &Log{
		parts:       parts{cfg: &cfg, ctx: ctx, rep: cfg.Report, idx: cfg.Index, chain: cfg.Logs.Chain, wb: cfg.Writeback},
		noWriterErr: fmt.Errorf("resource %s: not primary: %w", cfg.Report.Resource, syscall.ESHUTDOWN),
		sync:        syncer{kick: make(chan struct{}, 1)},
	}
	l.throttle = newThrottle(l.unsynced)
	return l
}

// Writer returns the writer of the open log, nil if there is none.
func (l *Log) Writer() *logfile.Writer {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.writer
}

// Failure returns why the log takes no writes, nil if it has not failed. full: that is a lack of space.
func (l *Log) Failure() (full bool, err error) {
	if f := l.failed.Load(); f != nil {
		return f.err.Full, f.err
	}
	return false, nil
}

// Start begins log name when there is no open log. The index has all records of this node's logs. Errors begin with op.
func (l *Log) Start(op string, name logfile.Name) error {
	if err := l.chain.CutExcess(); err != nil { // later it would cut new records
		return fmt.Errorf("%s: %w", op, err)
	}
	cur := l.idx.End()
	size, err := l.chain.Size(cur.Log)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	later, err := l.cfg.Logs.LaterBytes(l.cfg.Host, cur.Log)
	if err != nil {
		return err
	}
	if later {
		return l.rep.StateErr(op, fmt.Sprintf("there are own logs with data after %v; recover first", cur))
	}
	if size > cur.Offset {
		return l.rep.StateErr(op, fmt.Sprintf("%v has %d bytes, applied are %d; recover first", cur.Log, size, cur.Offset))
	}
	if cur.Offset == 0 {
		// Writes of emergency mode may still be in the page cache only, if marsd was killed. Flush the disk first.
		if err := l.cfg.Disk.Flush(); err != nil {
			return fmt.Errorf("%s: %w", op, err)
		}
	}
	ref, err := l.create(name)
	if err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	l.cfg.Lineage.Begin(cur, name)
	l.install(ref)
	if cur.Log != name {
		l.chain.MarkComplete(cur.Log)
	}
	return nil
}

// MayWrite checks that name is a log of this node, after everything in the index.
func (l *Log) MayWrite(name logfile.Name) error {
	cur := l.idx.End()
	switch {
	case name.Host != l.cfg.Host:
		return fmt.Errorf("it is not a log of this node (%s); a node only ever writes its own", l.cfg.Host)
	case name == cur.Log && cur.Offset == 0:
		return nil // found empty by Recover, or named by the replay position before it existed
	case name.Seq <= cur.Log.Seq:
		return fmt.Errorf("it does not come after %v; a used log is never continued", cur)
	}
	return nil
}

// create creates the log of that name.
func (l *Log) create(name logfile.Name) (*extent.Log, error) {
	ref := &extent.Log{Name: name, Index: l.idx}
	return ref, l.open(ref, nil)
}

// open creates the file of a log. The log begins with everything that begin appends, durably, or it is empty.
func (l *Log) open(ref *extent.Log, begin func(*logfile.Writer) error) error {
	opt := logfile.WriterOptions{Now: l.cfg.Now, MaxRecord: l.cfg.MaxRecord, OnAppend: l.onAppend(ref), Begin: begin, Fill: l.cfg.LogFill}
	opt.Lineage = func() []byte { return l.cfg.Lineage.Payload(ref.Name) }
	if l.cfg.ZeroesAsWrites {
		opt.Fill = logfile.Fill{} // the original reports zeroes after the last record as damage
	}
	w, err := l.chain.Create(ref.Name, opt)
	if err == nil {
		logio.SetWriter(ref, w)
	}
	return err
}

// install makes ref the log that Submit writes to.
func (l *Log) install(ref *extent.Log) {
	l.mu.Lock()
	l.idx.ContinueIn(ref)
	l.writer = logio.WriterOf(ref)
	l.ref = ref
	l.noWriterErr = nil
	l.starts++
	l.failed.Store(nil)
	l.cfg.Confirm.Begin(logfile.Position{Log: ref.Name})
	l.cfg.Started() // before the first write: its failure changes the mode
	l.mu.Unlock()
	l.wb.Wake()
}

// Fail records that the log of w has failed. From now on no write is acknowledged.
func (l *Log) Fail(w *logfile.Writer, cause error) error {
	var lost *logfile.SyncError
	errno, full := syscall.EIO, report.NoSpace(cause) && !errors.As(cause, &lost)
	if full {
		errno = syscall.ENOSPC // a virtual machine pauses instead of passing an error on to its file system
	}
	f := &logFailure{report.LogError{Err: fmt.Errorf("%w: resource %s: log %s failed after %d, durable up to %d: %v; "+
		"writes are refused until a new log is started",
		errno, l.rep.Resource, w.Name(), w.End(), w.Durable(), cause), Full: full}}
	if !l.failed.CompareAndSwap(nil, f) {
		return l.failed.Load().err
	}
	l.rep.Log.Error("the log failed, writes wait or get an error until a new log is started; check space and health of the log file system",
		"log", w.Name().String(), "end", w.End(), "durable", w.Durable(), "error", cause)
	l.cfg.Failed()
	l.rep.Notify()
	l.rep.Event(report.EventLogError, logfile.Position{Log: w.Name(), Offset: w.End()}, f.err)
	return f.err
}
