package device

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"mars/device/internal/extent"
	"mars/device/internal/report"
	"mars/device/internal/request"
	"mars/device/internal/wait"
	"mars/logfile"
)

// Backend returns the engine as the NBD server uses it.
func (e *Engine) Backend() request.Backend { return backend{e} }

// backend is needed because nbd.Backend has a method Sync, and Engine.Sync is a deprecated name of FullSync.
type backend struct{ *Engine }

func (b backend) Sync(done func(error)) { b.Engine.Flush(done) }

func (b backend) SyncNow() (done bool, err error) { return b.Engine.FlushNow() }

// blockSize is where larger writes are split into records: at multiples of it on the device, so that a crash between
// two records never tears a block.
const blockSize = 4096

// sectorSize is the smallest unit that the original writes.
const sectorSize = 512

// maxUnsynced is how many bytes of log may wait for a sync. Beyond it writers wait: a larger sync would block
// everything else on the same disk.
const maxUnsynced = 32 << 20

// maxEntries is how many compressed payloads of zeros are appended at a time.
const maxEntries = 256

type batch struct {
	entries []logfile.Entry
	current func() error // Op.Current of the first op, or nil
}

var batches = sync.Pool{New: func() any { return new(batch) }}

// Submit logs ops in this order. When it returns nil, all are written to the log, with DurabilityAlways also synced,
// and reads see them. After an error none is acknowledged, and each may or may not have happened.
//
// In emergency mode they go to the disk instead (StartBypass).
func (e *Engine) Submit(ops []request.Op) error {
	err := errLogSuspended
	if !e.bypass.on.Load() {
		if err = e.submitLogged(ops); err == nil || !e.isTemporary(err) {
			return err
		}
	}
	toDisk := func() (done bool, err error) {
		ops, err = e.submitBypass(ops)
		return len(ops) == 0, err
	}
	return e.retryUntilWritable(err, toDisk, func() error { return e.submitLogged(ops) })
}

func (e *Engine) submitLogged(ops []request.Op) error {
	b := batches.Get().(*batch)
	defer func() {
		clear(b.entries)
		b.entries, b.current = b.entries[:0], nil
		batches.Put(b)
	}()
	if len(ops) > 0 {
		b.current = ops[0].Current
	}
	var bytes int64
	for i := range ops {
		op := &ops[i]
		if err := e.checkRange(op.Off, op.Len); err != nil {
			return err
		}
		bytes += op.Len
		if e.cfg.ZeroesAsWrites && (op.Off|op.Len)%sectorSize != 0 {
			return fmt.Errorf("%w: resource %s: the log is written for the original, which replays whole sectors only; got %d+%d",
				syscall.EINVAL, e.cfg.Resource, op.Off, op.Len)
		}
		switch {
		case op.Kind == request.OpWrite:
			if int64(len(op.Data)) != op.Len {
				return fmt.Errorf("%w: write of %d bytes carries %d", syscall.EINVAL, op.Len, len(op.Data))
			}
			b.write(op.Off, op.Data, e.cfg.MaxRecord)
		case e.cfg.ZeroesAsWrites:
			for z := range logfile.ZeroEntries(op.Off, op.Len) {
				b.entries = append(b.entries, z)
				if len(b.entries) >= maxEntries {
					if err := e.append(b); err != nil {
						return err
					}
				}
			}
		default:
			code := logfile.CodeDiscard
			if op.Kind == request.OpZeroes && op.NoHole {
				code = logfile.CodeZeroes
			}
			b.entries = append(b.entries, logfile.Entry{Pos: op.Off, Code: code, Data: logfile.RangePayload(op.Len)})
		}
	}
	if err := e.append(b); err != nil {
		return err
	}
	e.rep.Counters.WriteOps.Add(int64(len(ops)))
	e.rep.Counters.WriteBytes.Add(bytes)
	return nil
}

func (b *batch) write(off int64, p []byte, maxRecord int) {
	for len(p) > maxRecord {
		n := maxRecord
		if maxRecord >= blockSize {
			n -= int((off + int64(n)) % blockSize)
		}
		b.entries = append(b.entries, logfile.Entry{Pos: off, Code: logfile.CodeWrite, Data: p[:n]})
		off, p = off+int64(n), p[n:]
	}
	if len(p) > 0 {
		b.entries = append(b.entries, logfile.Entry{Pos: off, Code: logfile.CodeWrite, Data: p})
	}
}

// minBlock is the size of the smallest request that clients may send, in bytes.
func (e *Engine) minBlock() uint32 {
	if e.cfg.ZeroesAsWrites {
		return sectorSize
	}
	return 1
}

// append logs the entries and empties the batch.
func (e *Engine) append(b *batch) error {
	n := len(b.entries)
	if n == 0 {
		return nil
	}
	if e.cfg.MaxRecord <= blockSize {
		n *= 2 // records of a page or less are also split at 64 KiB borders of the device
	}
	if f := e.failed.Load(); f != nil {
		return f.err // before waiting for room, which may never come
	}
	if err := e.reserveExtents(n, b.onlyDiscards()); err != nil {
		return err
	}
	defer e.idx.Release(n)
	e.logMu.RLock()
	defer e.logMu.RUnlock()
	w := e.writer
	if w == nil {
		return e.noWriterErr
	}
	if f := e.failed.Load(); f != nil {
		return f.err
	}
	if b.current != nil { // after a wait for room or a new log: the client may have sent the write again
		if err := b.current(); err != nil {
			return err
		}
	}
	if _, err := w.Append(b.entries); err != nil {
		return e.failLog(w, err)
	}
	if e.cfg.Durability == DurabilityAlways || w.End()-w.Durable() > maxUnsynced {
		e.sync.clientSyncs.Add(1)
		defer e.sync.clientSyncDone()
		if err := e.syncWriter(w); err != nil {
			return err
		}
	} else {
		e.sync.arm()
	}
	b.entries = b.entries[:0]
	return nil
}

// onlyDiscards reports whether the batch needs no space on the disk.
func (b *batch) onlyDiscards() bool {
	return !slices.ContainsFunc(b.entries, func(x logfile.Entry) bool { return x.Code != logfile.CodeDiscard })
}

// reserveExtents reserves room for n extents in the index, and slows the writer down when that fills up. With
// onlyDiscards it may exceed the limit while the disk is full, because the disk needs them to get space.
func (e *Engine) reserveExtents(n int, onlyDiscards bool) error {
	throttled := e.idx.ThrottleCost(n) > 0
	if !throttled && e.idx.TryReserve(n) {
		return nil
	}
	if onlyDiscards && e.wb.DiskFull() && e.idx.TryOverdraw(n) {
		return nil
	}
	start := time.Now()
	e.rep.Counters.WriterWaits.Add(1)
	defer func() { e.rep.Counters.WriterWaited.Add(int64(time.Since(start))) }()
	if throttled {
		if err := e.idx.Throttle(e.ctx, n, e.wb.HurryOrFail); err != nil {
			return err
		}
	}
	return e.idx.Reserve(e.ctx, n, e.wb.HurryOrFail)
}

// onAppend returns the function that adds records of an own log to the index. The Writer calls it in log order, when
// the records are in the file and before a client gets its answer.
func (e *Engine) onAppend(ref *extent.Log) func([]logfile.Placed) {
	return func(placed []logfile.Placed) {
		logged, wake := ref.Index.AddPlaced(placed)
		e.rep.Counters.LogBytes.Add(logged)
		if wake {
			e.wb.Wake()
		}
	}
}

// failLog records that the log of w has failed. From now on no write is acknowledged.
func (e *Engine) failLog(w *logfile.Writer, cause error) error {
	var lost *logfile.SyncError
	errno, full := syscall.EIO, report.NoSpace(cause) && !errors.As(cause, &lost)
	if full {
		errno = syscall.ENOSPC // a virtual machine pauses instead of passing an error on to its file system
	}
	f := &logFailure{report.LogError{Err: fmt.Errorf("%w: resource %s: log %s failed after %d, durable up to %d: %v; writes are refused until a new log is started",
		errno, e.cfg.Resource, w.Name(), w.End(), w.Durable(), cause), Full: full}}
	if !e.failed.CompareAndSwap(nil, f) {
		return e.failed.Load().err
	}
	e.log.Error("the log failed, writes wait or get an error until a new log is started; check space and health of the log file system",
		"log", w.Name().String(), "end", w.End(), "durable", w.Durable(), "error", cause)
	e.mu.Lock()
	if e.mode == Logging {
		e.mode = LogFailed
	}
	e.mu.Unlock()
	e.rep.Notify()
	e.rep.Event(EventLogError, logfile.Position{Log: w.Name(), Offset: w.End()}, f.err)
	return f.err
}

// syncer makes the log durable: at once for FLUSH and FUA, and SyncInterval after a write, because peers get only
// durable bytes.
type syncer struct {
	mu      sync.Mutex
	waiting []func(error) // FLUSH requests
	spare   []func(error) // the slice that waiting takes turns with
	armed   bool          // a write needs a background sync
	closed  error
	kick    chan struct{}

	clientSyncs     atomic.Int32 // running syncs for which clients wait
	clientSyncEnded wait.Signal  // fires when one of them has ended
}

func (s *syncer) clientSyncDone() {
	s.clientSyncs.Add(-1)
	s.clientSyncEnded.Fire()
}

// maxClientSyncYield is how long writeback waits at most for the sync of a client.
const maxClientSyncYield = 100 * time.Millisecond

// yieldToClientSync waits until a sync for which clients wait has ended, at most for maxClientSyncYield.
func (s *syncer) yieldToClientSync(ctx context.Context) {
	if s.clientSyncs.Load() == 0 {
		return
	}
	ended := s.clientSyncEnded.Wait()
	if s.clientSyncs.Load() == 0 { // it ended before the call of wait
		return
	}
	t := time.NewTimer(maxClientSyncYield)
	defer t.Stop()
	select {
	case <-ended:
	case <-t.C:
	case <-ctx.Done():
	}
}

// arm requests a background sync.
func (s *syncer) arm() {
	s.mu.Lock()
	first := !s.armed
	s.armed = true
	s.mu.Unlock()
	if first {
		s.wake()
	}
}

func (s *syncer) wake() {
	select {
	case s.kick <- struct{}{}:
	default:
	}
}

// take returns the waiting requests, and whether a background sync is requested. disarm clears that request. This comes
// before the sync, so that a write during the sync requests another one.
func (s *syncer) take(disarm bool) (waiting []func(error), armed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	waiting, s.waiting, s.spare = s.waiting, s.spare[:0], nil
	armed = s.armed
	if disarm {
		s.armed = false
	}
	return waiting, armed
}

func (s *syncer) recycle(waiting []func(error)) {
	clear(waiting)
	s.mu.Lock()
	s.spare = waiting
	s.mu.Unlock()
}

// finish answers the waiting requests with err.
func (s *syncer) finish(err error) {
	s.mu.Lock()
	s.closed = err
	waiting := s.waiting
	s.waiting = nil
	s.mu.Unlock()
	for _, done := range waiting {
		done(err)
	}
}

// FlushNow is Flush for a caller that can block: nbd.Backend.SyncNow. Concurrent callers share one fdatasync. If FLUSH
// also waits for members, it does nothing and returns false.
func (e *Engine) FlushNow() (done bool, err error) {
	if e.confirm.on.Load() {
		return false, nil
	}
	e.rep.Counters.FlushOps.Add(1)
	if e.flushIsNoop() {
		return true, nil
	}
	return true, e.syncAll(true)
}

// flushIsNoop reports whether FLUSH is answered at once. After a failure of the log it waits for the next log, like a
// write.
func (e *Engine) flushIsNoop() bool {
	return e.cfg.Durability == DurabilityNone && e.failed.Load() == nil
}

// Flush calls done when everything is durable whose Submit has returned, on any connection: nbd.Backend.Sync. It does
// not block.
func (e *Engine) Flush(done func(error)) {
	e.rep.Counters.FlushOps.Add(1)
	if e.flushIsNoop() && !e.confirm.on.Load() {
		done(nil)
		return
	}
	s := &e.sync
	s.mu.Lock()
	if err := s.closed; err != nil {
		s.mu.Unlock()
		done(err)
		return
	}
	s.waiting = append(s.waiting, done)
	s.mu.Unlock()
	s.wake()
}

func (e *Engine) syncLoop() {
	s := &e.sync
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	due := false
	pace, interval, covered := syncPace{minInterval: e.cfg.SyncInterval}, e.cfg.SyncInterval, int64(0)
	for {
		waiting, armed := s.take(due)
		if len(waiting) > 0 || (due && armed) {
			due = false
			start, logged := time.Now(), e.rep.Counters.LogBytes.Load()
			err := e.syncAll(len(waiting) > 0)
			interval = pace.next(time.Since(start), logged-covered)
			covered = logged
			e.answerWhenReplicated(waiting, err)
			s.recycle(waiting)
			continue
		}
		s.recycle(waiting)
		due = false
		if armed {
			timer.Reset(interval)
		} else {
			timer.Stop()
		}
		for waitMore := true; waitMore; {
			select {
			case <-e.ctx.Done():
				return
			case <-timer.C:
				due, waitMore = true, false
			case <-s.kick:
				// While the timer runs, only a FLUSH needs a sync at once.
				s.mu.Lock()
				waitMore = len(s.waiting) == 0 && armed
				s.mu.Unlock()
			}
		}
	}
}

// syncAll makes everything durable that has been written so far, in the log or in emergency mode. clientWaits is false
// for background syncs.
func (e *Engine) syncAll(clientWaits bool) error {
	if clientWaits {
		if unreported := e.bypass.unreportedErr.Swap(nil); unreported != nil {
			return *unreported
		}
	}
	if !e.bypass.on.Load() {
		err := e.syncLog(clientWaits)
		if err == nil || !clientWaits || !e.isTemporary(err) {
			return err
		}
	}
	return e.retryUntilWritable(errLogSuspended, func() (bool, error) { return e.syncBypass(clientWaits) },
		func() error { return e.syncLog(clientWaits) })
}

// syncLog makes everything durable that has been appended to the log so far. clientWaits is false for background syncs.
func (e *Engine) syncLog(clientWaits bool) error {
	if clientWaits {
		e.sync.clientSyncs.Add(1)
		defer e.sync.clientSyncDone()
	}
	e.logMu.RLock()
	defer e.logMu.RUnlock()
	if f := e.failed.Load(); f != nil {
		return f.err
	}
	w := e.writer
	if w == nil || w.Durable() >= w.End() {
		return nil // if the writer is closed, everything was synced before that
	}
	return e.syncWriter(w)
}

// syncWriter syncs the log of w, and lets the durable length be published. Peers that copy the log wait for it in
// logfile.Chain. logMu is held for reading.
func (e *Engine) syncWriter(w *logfile.Writer) error {
	e.rep.Counters.LogSyncs.Add(1)
	if _, err := w.Sync(); err != nil {
		return e.failLog(w, err)
	}
	e.rep.Notify()
	return nil
}
