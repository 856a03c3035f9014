package logging

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"mars/device/internal/report"
	"mars/device/internal/request"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// BlockSize is where larger writes are split into records: at multiples of it on the device, so that a crash between
// two records never tears a block.
const BlockSize = 4096

// SectorSize is the smallest unit that the original writes.
const SectorSize = 512

// maxEntries is how many compressed payloads of zeros are appended at a time.
const maxEntries = 256

type batch struct {
	entries []logfile.Entry
	current func() error // Op.Current of the first op, or nil
}

var batches = sync.Pool{New: func() any { return new(batch) }}

// submit logs ops in this order.
func (l *Log) submit(ops []request.Op) error {
	l.obeyLimit()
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
		if err := l.cfg.CheckRange(op.Off, op.Len); err != nil {
			return err
		}
		bytes += op.Len
		if l.cfg.ZeroesAsWrites && (op.Off|op.Len)%SectorSize != 0 {
			return fmt.Errorf("%w: resource %s: the log is written for the original, which replays whole sectors only; got %d+%d",
				syscall.EINVAL, l.rep.Resource, op.Off, op.Len)
		}
		switch {
		case op.Kind == request.OpWrite:
			if int64(len(op.Data)) != op.Len {
				return fmt.Errorf("%w: write of %d bytes carries %d", syscall.EINVAL, op.Len, len(op.Data))
			}
			b.write(op.Off, op.Data, l.cfg.MaxRecord)
		case l.cfg.ZeroesAsWrites:
			for z := range logfile.ZeroEntries(op.Off, op.Len) {
				b.entries = append(b.entries, z)
				if len(b.entries) >= maxEntries {
					if err := l.append(b); err != nil {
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
	if err := l.append(b); err != nil {
		return err
	}
	l.rep.Counters.WriteOps.Add(int64(len(ops)))
	l.rep.Counters.WriteBytes.Add(bytes)
	return nil
}

// write adds the records of one write.
func (b *batch) write(off int64, p []byte, maxRecord int) {
	for len(p) > maxRecord {
		n := maxRecord
		if maxRecord >= BlockSize {
			n -= int((off + int64(n)) % BlockSize)
		}
		b.entries = append(b.entries, logfile.Entry{Pos: off, Code: logfile.CodeWrite, Data: p[:n]})
		off, p = off+int64(n), p[n:]
	}
	if len(p) > 0 {
		b.entries = append(b.entries, logfile.Entry{Pos: off, Code: logfile.CodeWrite, Data: p})
	}
}

// append logs the entries and empties the batch.
func (l *Log) append(b *batch) error {
	n := len(b.entries)
	if n == 0 {
		return nil
	}
	if l.cfg.MaxRecord <= BlockSize {
		n *= 2 // records of a page or less are also split at 64 KiB borders of the device
	}
	if f := l.failed.Load(); f != nil {
		return f.err // before waiting for room, which may never come
	}
	l.keepPaceWithDisk(b)
	if err := l.reserveExtents(n, b); err != nil {
		return err
	}
	defer l.idx.Release(n)
	l.admit(b)
	l.mu.RLock()
	defer l.mu.RUnlock()
	w := l.writer
	if w == nil {
		return l.noWriterErr
	}
	if f := l.failed.Load(); f != nil {
		return f.err
	}
	if b.current != nil { // after a wait for room or a new log: the client may have sent the write again
		if err := b.current(); err != nil {
			return err
		}
	}
	if _, err := w.Append(b.entries); err != nil {
		return l.Fail(w, err)
	}
	switch unsynced := w.End() - w.Durable(); {
	case l.cfg.SyncAlways || unsynced > ThrottleLimit:
		l.sync.clientSyncs.Add(1)
		defer l.sync.clientSyncDone()
		if err := l.syncWriter(w); err != nil {
			return err
		}
	case unsynced > Unthrottled:
		l.sync.hurry()
	default:
		l.sync.arm()
	}
	b.entries = b.entries[:0]
	return nil
}

// onlyDiscards reports whether the batch needs no space on the disk.
func (b *batch) onlyDiscards() bool {
	return !slices.ContainsFunc(b.entries, func(x logfile.Entry) bool { return x.Code != logfile.CodeDiscard })
}

// reserveExtents reserves room for n extents in the index, and slows the writer down when that fills up. A batch
// of discards may exceed the limit while the disk is full, because the disk needs them to get space.
func (l *Log) reserveExtents(n int, b *batch) error {
	throttled := l.idx.ThrottleCost(n) > 0 && l.rep.Failure() == nil
	if !throttled && l.idx.TryReserve(n) {
		return nil
	}
	if b.onlyDiscards() && l.wb.DiskFull() && l.idx.TryOverdraw(n) {
		return nil
	}
	start := time.Now()
	l.rep.Counters.WriterWaits.Add(1)
	defer func() { l.rep.Counters.WriterWaited.Add(int64(time.Since(start))) }()
	if throttled {
		cost := func() int64 { return l.idx.ThrottleCost(n) }
		if err := l.idx.Throttle(l.ctx, cost, l.wb.HurryOrFail); err != nil && !errors.Is(err, report.ErrDiskFailed) {
			return err
		}
	}
	for {
		failure := l.idx.Reserve(l.ctx, n, l.wb.HurryOrFail)
		if !errors.Is(failure, report.ErrDiskFailed) {
			return failure
		}
		if err := l.awaitDisk(b, failure); err != nil {
			return err
		}
	}
}

// awaitDisk pauses a writer that gets no room because the disk has failed. It returns nil if the writer may try again.
// For a full disk it fails at once, because a client can pause after ENOSPC.
func (l *Log) awaitDisk(b *batch, failure error) error {
	if report.NoSpace(failure) {
		return l.wb.NoSpaceError()
	}
	if !l.cfg.Timeout.Pause() {
		return fmt.Errorf("%w: resource %s: the index has no room for more writes that the disk lacks: %v", syscall.EIO, l.rep.Resource, failure)
	}
	if b.current != nil {
		return b.current()
	}
	return nil
}

// onAppend returns the function that adds records of an own log to the index. The Writer calls it in log order, when
// the records are in the file and before a client gets its answer.
func (l *Log) onAppend(ref *extent.Log) func([]logfile.Placed) {
	return func(placed []logfile.Placed) {
		logged, wake := ref.Index.AddPlaced(placed)
		l.watches.note(placed)
		l.rep.Counters.LogBytes.Add(logged)
		if wake {
			l.wb.Wake()
		}
	}
}
