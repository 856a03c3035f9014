package logfile

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
	"mars/internal/storage/logtail"
	"mars/internal/sys/vfs"
)

// WriterOptions configure a Writer.
type WriterOptions struct {
	// FS defaults to vfs.OS.
	FS vfs.FS
	// Now is the clock for the stamps of records; it is asked once a batch. Defaults to time.Now.
	Now func() time.Time
	// OnAppend is called with the records of each batch, in log order, after they
	// were written and before End moves and any Append of the batch returns. It runs
	// inside the append critical section: it must not call the Writer and not keep
	// the slice. It is not called for a batch that failed.
	OnAppend func([]Placed)
	// Begin, if set, appends the first records of the log. The file gets its name when all of them are durable, so no
	// reader finds only a part of them, even after a crash.
	Begin func(*Writer) error
	// Lineage, if set, returns the payload of a record with CodeLineage, or nil. That record is written together with
	// the first entries, so a log without entries stays empty.
	Lineage func() []byte
	// MaxRecord bounds the payload of a record, in bytes, 512 to MaxPayload (the
	// default). With 4096 or less records never cross a 64 KiB border of the
	// device either, as the original writes them.
	MaxRecord int
	// Fill says when to write zeroes after the end of the log; the zero value never does.
	Fill Fill
}

func (o WriterOptions) withDefaults() (WriterOptions, error) {
	o.FS = cmp.Or(o.FS, vfs.OS)
	if o.Now == nil {
		o.Now = time.Now
	}
	o.MaxRecord = cmp.Or(o.MaxRecord, MaxPayload)
	if o.MaxRecord < logrecord.SectorSize || o.MaxRecord > MaxPayload {
		return o, fmt.Errorf("MaxRecord is %d, want %d to %d", o.MaxRecord, logrecord.SectorSize, MaxPayload)
	}
	return o, nil
}

// Writer appends records to one logfile. All methods are safe for concurrent use.
// There is no goroutine for writes: a caller of Append that finds no other one writing
// becomes the leader, and writes for all callers that wait. Sync works in the same way.
//
// The first failure is final: from then on Append, Sync and Err report it, End
// stays before the batch that failed, and nothing is acknowledged any more.
type Writer struct {
	name Name
	opt  WriterOptions
	file vfs.File
	tail *logtail.Tail // of the Chain, which sets it before first use; nil without one

	// onSync tells the Chain that the durable length has changed or a sync has failed. It is
	// set before first use, and called with syncMu held. onClose reports the end of Close.
	onSync  func()
	onClose func()

	end     atomic.Int64 // end of the last record that was written and passed to OnAppend
	durable atomic.Int64

	mu      sync.Mutex
	waiting []*appendCall
	spare   []*appendCall // the spare slice that is swapped with waiting
	calls   sync.Pool     // of *appendCall
	writing bool          // a leader is at work
	err     error         // the first failure
	closed  bool
	idle    sync.Cond // signalled when writing becomes false

	batch    logrecord.Batch // owned by the leader
	fill     filler
	prealloc preallocator // guarded by fill.mu

	syncMu  sync.Mutex
	syncing bool
	syncEnd sync.Cond // signalled when syncing becomes false
	syncErr error     // the first failed sync
	resized bool      // the file was truncated since the last sync began
}

// appendCall is one Append that waits.
type appendCall struct {
	entries []Entry
	end     int64
	err     error
	lead    bool // there is no result: this caller is the leader now
	wake    chan struct{}
}

// Create opens a Writer on a new logfile in dir, or on an existing empty one. The
// file has mode 0600 and its name is durable. A tombstone of the same name is
// replaced; a file with content is refused with errNotEmpty.
func Create(dir string, name Name, opt WriterOptions) (*Writer, error) {
	opt, err := opt.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("create %s: %w", name, err)
	}
	f, err := createFile(opt.FS, dir, name)
	if err != nil {
		return nil, err
	}
	w := &Writer{name: name, opt: opt, file: f, prealloc: newPreallocator(f), fill: filler{mu: make(chanMutex, 1)}}
	w.idle.L = &w.mu
	w.syncEnd.L = &w.syncMu
	if opt.Begin != nil {
		if err := w.writeBegin(dir); err != nil {
			w.Close()
			return nil, fmt.Errorf("create %s: %w", name, err)
		}
	}
	if _, ok := w.file.(vfs.Fd); ok || opt.Fill.Anywhere {
		w.fill.opt = opt.Fill // not before the file has its name
	}
	w.fill.space = func() int64 {
		free, _, err := opt.FS.FreeSpace(dir)
		if err != nil {
			return 0
		}
		return free
	}
	return w, nil
}

// writeBegin fills a file at its temporary path (WriterOptions.Begin), and renames it over the empty one.
func (w *Writer) writeBegin(dir string) error {
	tmp, err := makeTemp(w.opt.FS, dir, w.name)
	if err != nil {
		return err
	}
	w.file.Close() // the empty one
	w.file, w.prealloc = tmp, newPreallocator(tmp)
	if err = w.opt.Begin(w); err == nil {
		_, err = w.Sync()
	}
	if err == nil {
		err = w.opt.FS.Rename(tempPath(dir, w.name), filepath.Join(dir, w.name.String()))
	}
	if err != nil {
		w.opt.FS.Remove(tempPath(dir, w.name))
		return err
	}
	if err = w.opt.FS.SyncDir(dir); err != nil {
		w.prealloc = preallocator{} // otherwise Close would lengthen the file again
		w.file.Truncate(0)          // an empty log can be created again
	}
	return err
}

// Name is the name of the logfile.
func (w *Writer) Name() Name { return w.name }

// End is the log position after the last appended record.
func (w *Writer) End() int64 { return w.end.Load() }

// Durable is the log position up to which the file has been synced.
func (w *Writer) Durable() int64 { return w.durable.Load() }

// Err is the first failure of a write or a sync, nil while all is well.
func (w *Writer) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// Append logs the entries, in order and without those of other callers between
// them, and returns the log position after them once they are in the file (page
// cache, not yet durable). The entries of all callers that wait go out in one
// vectored write. Refusing a bad entry (errEntry) leaves everything as it was.
func (w *Writer) Append(entries []Entry) (end int64, err error) {
	for i := range entries {
		if err := logrecord.CheckEntry(&entries[i]); err != nil {
			return w.End(), fmt.Errorf("append to %s: %w", w.name, err)
		}
	}
	c := w.call(entries)
	w.mu.Lock()
	if err := w.checkOpen(); err != nil {
		w.mu.Unlock()
		w.recycle(c)
		return w.End(), err
	}
	w.waiting = append(w.waiting, c)
	if w.writing {
		w.mu.Unlock()
		<-c.wake
		if !c.lead {
			end, err = c.end, c.err
			w.recycle(c)
			return end, err
		}
		w.mu.Lock()
	}
	w.writing = true
	w.lead(c)
	w.mu.Unlock()
	end, err = c.end, c.err
	w.recycle(c)
	return end, err
}

// call takes an appendCall from the pool. Each Writer has its own pool, because goroutines of different synctest
// bubbles must not share channels.
func (w *Writer) call(entries []Entry) *appendCall {
	c, ok := w.calls.Get().(*appendCall)
	if !ok {
		c = &appendCall{wake: make(chan struct{}, 1)}
	}
	c.entries = entries
	c.err = nil
	c.lead = false
	return c
}

func (w *Writer) recycle(c *appendCall) {
	c.entries = nil
	w.calls.Put(c)
}

// checkOpen returns an error if nothing can be appended. w.mu is held.
func (w *Writer) checkOpen() error {
	if w.err != nil {
		return w.err
	}
	if w.closed {
		return fmt.Errorf("append to %s: %w", w.name, errClosed)
	}
	return nil
}

// leaderRounds is how many batches a leader writes before another caller takes over. More rounds save wake-ups, fewer
// let the leader return sooner.
const leaderRounds = 8

// lead writes the entries of all waiting calls, own among them. If there are still more after leaderRounds, it makes
// another caller the leader. w.mu is held on entry and on return.
func (w *Writer) lead(own *appendCall) {
	for range leaderRounds {
		calls := w.waiting
		if len(calls) == 0 {
			break
		}
		w.waiting = w.spare[:0]
		failed := w.err
		w.mu.Unlock()
		if failed == nil {
			failed = w.write(calls)
		}
		for _, c := range calls {
			c.err = failed
			if failed != nil {
				c.end = w.End()
			}
			if c != own {
				c.wake <- struct{}{}
			}
		}
		clear(calls)
		w.mu.Lock()
		w.spare = calls
		if failed != nil && w.err == nil {
			w.err = failed
		}
	}
	if len(w.waiting) > 0 {
		next := w.waiting[0]
		next.lead = true
		next.wake <- struct{}{}
		return
	}
	w.writing = false
	w.idle.Broadcast()
}

// write encodes and writes one batch. Only the leader calls it, without w.mu.
func (w *Writer) write(calls []*appendCall) error {
	start := w.End()
	b := &w.batch
	b.Reset(start, b.Seq)
	need := 0
	for _, c := range calls {
		for i := range c.entries {
			need += logrecord.ArenaNeed(&c.entries[i], w.opt.MaxRecord)
		}
	}
	var first []Entry
	if start == 0 && need > 0 && w.opt.Lineage != nil {
		if p := w.opt.Lineage(); len(p) > 0 {
			first = []Entry{{Code: CodeLineage, Data: p}}
			need += logrecord.ArenaNeed(&first[0], w.opt.MaxRecord)
		}
	}
	b.Reserve(need)
	stamp := w.opt.Now()
	b.Add(first, w.opt.MaxRecord, stamp)
	for _, c := range calls {
		b.Add(c.entries, w.opt.MaxRecord, stamp)
		c.end = b.End
	}
	if b.End == start {
		return nil
	}
	if err := w.writeBatch(start); err != nil {
		return err
	}
	if w.tail != nil {
		w.tail.KeepOwn(w.name, extent.Between(start, b.End), b.Vectors())
	}
	if w.opt.OnAppend != nil {
		w.opt.OnAppend(b.Placed)
	}
	w.end.Store(b.End)
	clear(b.Bufs)
	return nil
}

// writeBatch puts the batch into the file.
func (w *Writer) writeBatch(start int64) error {
	b, f := &w.batch, &w.fill
	f.mu.Lock()
	defer f.mu.Unlock()
	if b.End > f.fileSize {
		w.prealloc.reserve(w.file, f.fileSize, b.End)
	}
	n, err := w.file.WritevAt(b.Vectors(), start)
	if err == nil && int64(n) != b.End-start {
		err = io.ErrShortWrite
	}
	if err != nil {
		// Cut the remains off, so that the file ends with the log again. If that fails
		// as well, readers find a torn tail after End.
		f.stopped = true
		if w.file.Truncate(start) == nil {
			f.fileSize = start
		}
		return fmt.Errorf("append to %s: %d of %d bytes written: %w", Position{Log: w.name, Offset: start}, n, b.End-start, err)
	}
	f.logEnd, f.fileSize = b.End, max(f.fileSize, b.End)
	return nil
}

// Sync makes everything durable that was appended before the call, and returns
// the durable length. Concurrent callers share one fdatasync. After a failed
// write it still syncs the records before it, so that their readers get them,
// but returns the failure.
func (w *Writer) Sync() (durable int64, err error) {
	target := w.End()
	w.syncMu.Lock()
	for w.syncErr == nil && (w.durable.Load() < target || w.resized) {
		if w.syncing {
			w.syncEnd.Wait()
			continue
		}
		w.leadSync()
	}
	err = w.syncErr
	w.syncMu.Unlock()
	if err == nil {
		err = w.Err()
	}
	return w.Durable(), err
}

// SyncTo makes the log durable up to end, a position that OnAppend has got; Append may not have returned yet. It
// ignores a failure of later records.
func (w *Writer) SyncTo(end int64) error {
	for w.Durable() < end {
		if _, err := w.Sync(); err != nil && w.Durable() < end {
			return err
		}
		runtime.Gosched() // End moves some microseconds after OnAppend
	}
	return nil
}

// leadSync runs one fdatasync for all callers. w.syncMu is held on entry and on
// return.
func (w *Writer) leadSync() {
	w.syncing, w.resized = true, false
	w.syncMu.Unlock()
	// The sync covers everything written up to now, also by callers that came later.
	covered := w.End()
	err := w.file.Datasync()
	if err != nil {
		// The kernel may have dropped the pages and report success next time, so no
		// later sync can cover these bytes (and no later append may follow them).
		err = &SyncError{Position{Log: w.name, Offset: covered}, err}
		w.mu.Lock()
		if w.err == nil {
			w.err = err
		}
		w.mu.Unlock()
	} else {
		w.durable.Store(covered)
		w.noteSync(covered)
	}
	w.syncMu.Lock()
	w.syncing = false
	if err != nil {
		w.syncErr = err
	}
	w.syncEnd.Broadcast()
	if w.onSync != nil {
		w.onSync()
	}
}

// Close waits for callers in flight, syncs and closes the file. It returns the
// first failure of the Writer. Closing again returns errClosed.
func (w *Writer) Close() error {
	w.mu.Lock()
	if w.closed {
		w.mu.Unlock()
		return fmt.Errorf("close %s: %w", w.name, errClosed)
	}
	w.closed = true
	for w.writing {
		w.idle.Wait()
	}
	w.mu.Unlock()
	failed := w.Err()
	_, err := w.Finish()
	if failed == nil { // after a failure the file stays as it is, for inspection
		w.prealloc.trim(w.file, w.End())
	}
	w.syncMu.Lock()
	for w.syncing {
		w.syncEnd.Wait()
	}
	// Now End == Durable or syncErr is set, so Sync does not use the closed descriptor.
	cerr := w.file.Close()
	w.syncMu.Unlock()
	if w.onClose != nil {
		w.onClose()
	}
	if cerr != nil {
		cerr = fmt.Errorf("close %s: %w", w.name, cerr)
	}
	return errors.Join(err, cerr)
}
