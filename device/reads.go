package device

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"mars/device/internal/logio"
	"mars/device/internal/report"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// maxWarmBytes is the most of the end of the current log that is assumed to be in the page cache.
const maxWarmBytes = 256 << 20

// ReadAt fills p with the newest content of the device, from the logs and the disk of this node. Bad sectors and
// damaged records come from EngineConfig.Replicas, and are repaired.
func (e *Engine) ReadAt(p []byte, off int64) error { return e.readWith(e.readRepaired, p, off) }

// ReadOwn reads only this node's data, and so fails at a bad sector. It is for callers that compare the copies of
// members.
func (e *Engine) ReadOwn(p []byte, off int64) error { return e.readWith(e.readOwn, p, off) }

func (e *Engine) readRepaired(p []byte, off int64) error { return e.readFrom(&e.reader, p, off) }

func (e *Engine) readOwn(p []byte, off int64) error { return e.readFrom(&e.ownReader, p, off) }

func (e *Engine) readFrom(reader *logio.Reader, p []byte, off int64) error {
	err := e.checkLost(off, int64(len(p)))
	if err == nil {
		err = reader.ReadAt(e.ctx, p, off)
	}
	if err != nil {
		wait.TrySend(e.prober.suspect)
	}
	return err
}

// readWith checks, counts and reports a read.
func (e *Engine) readWith(read func([]byte, int64) error, p []byte, off int64) error {
	if err := e.checkRange(off, int64(len(p))); err != nil {
		return err
	}
	lostBefore := e.disk.BadBlocks()
	if err := read(p, off); err != nil {
		e.reportFailedRead(extent.Range{Off: off, Len: int64(len(p))}, lostBefore, err)
		if errors.Is(err, ErrDiskFailed) {
			return fmt.Errorf("%w: resource %s: %w: %v", syscall.EIO, e.cfg.Resource, ErrDiskFailed, err)
		}
		return fmt.Errorf("%w: resource %s: %v", syscall.EIO, e.cfg.Resource, err)
	}
	e.countRead(int64(len(p)))
	return nil
}

// countRead notes the success of a read that could wait for the disk.
func (e *Engine) countRead(length int64) {
	e.rep.ReadWorked(e.disk.Path())
	e.rep.Counters.ReadOps.Add(1)
	e.rep.Counters.ReadBytes.Add(length)
}

// reportFailedRead reports a read error as a fault of the disk, unless a recorded bad block explains it. All members
// read such ranges again and again, and a healthy disk may have inherited them in a resync.
func (e *Engine) reportFailedRead(span extent.Range, known badblocks.State, err error) {
	switch {
	case !report.IsMediumError(err) || !known.All().Overlaps(span):
		e.rep.ReadFailed(e.disk.Path(), e.idx.End(), err)
	case !known.Missing.Overlaps(span):
		e.rep.NoteFault(err)
	}
}

// DiskFault is an error of the disk.
type DiskFault = report.DiskFault

// ForgetReadErrors removes read errors of the disk from the Status, because the operator has confirmed them. The next
// error is shown again.
func (e *Engine) ForgetReadErrors() { e.rep.ForgetReadErrors() }

// TryReadAt fills p if that is possible without waiting for a disk. Otherwise done is false.
func (e *Engine) TryReadAt(p []byte, off int64) (done bool, err error) {
	if err := e.checkRange(off, int64(len(p))); err != nil {
		return false, err
	}
	var arr [8]extent.Piece
	for _, pc := range e.idx.Lookup(arr[:0], off, off+int64(len(p))) {
		b := p[pc.Off-off : pc.End()-off]
		switch {
		case pc.Log == nil:
			if pc.End() > e.disk.TruncatedFrom() || e.doubts(&pc) || !e.disk.TryReadAt(b, pc.Off) {
				return false, nil
			}
		case !pc.HasData():
			clear(b)
		default:
			w := logio.WriterOf(pc.Log)
			if w == nil || pc.Kind != extent.Plain || w.End()-pc.Pos > e.warmBytes {
				return false, nil
			}
			if err := e.logs.Read(e.ctx, b, pc.Log.Name, nil, &pc.Extent); err != nil {
				return false, nil // ReadAt reports the error
			}
		}
	}
	e.rep.Counters.ReadOps.Add(1)
	e.rep.Counters.ReadBytes.Add(int64(len(p)))
	return true, nil
}

func (e *Engine) checkRange(off, length int64) error {
	if off < 0 || length < 0 || off+length > e.Size() || off+length < off {
		return fmt.Errorf("%w: resource %s: range %d+%d is beyond the device end at %d",
			syscall.EINVAL, e.cfg.Resource, off, length, e.Size())
	}
	return nil
}

// ReadStable fills p with the present content of the device. It returns the end of the log, observed after the read,
// and makes the log durable up to there: a peer must not get data that this node can still lose (promise P5). In
// emergency mode there is no such position, and it returns ErrDirect.
func (e *Engine) ReadStable(ctx context.Context, p []byte, off int64) (end logfile.Position, err error) {
	return e.writes.Stable(ctx, func() error { return e.ReadAt(p, off) })
}

// ZerosStable returns how many bytes from off on, at most length, are known to be zero without reading them. The
// position is that of ReadStable.
func (e *Engine) ZerosStable(ctx context.Context, off, length int64) (n int64, end logfile.Position, err error) {
	end, err = e.writes.Stable(ctx, func() error {
		if err := e.checkRange(off, length); err != nil {
			return err
		}
		for n < length {
			more, zero := e.intactExtent(off+n, off+length)
			if !zero {
				break
			}
			n += more
		}
		return nil
	})
	return n, end, err
}

// EmptyStable reports whether all of a range is known to be zero. See ZerosStable.
func (e *Engine) EmptyStable(ctx context.Context, off, length int64) (empty bool, end logfile.Position, err error) {
	n, end, err := e.ZerosStable(ctx, off, length)
	return err == nil && n == length, end, err
}

// ReadReplica fills p with the content of a secondary, as soon as replay has taken all records before since. The
// position was observed after the read.
func (e *Engine) ReadReplica(ctx context.Context, p []byte, off int64, since logfile.Position) (end logfile.Position, err error) {
	err = e.rep.Await(ctx, func() (bool, error) {
		if mode := e.getMode(); mode != Replaying && mode != Idle {
			return false, e.rep.StateErr("read as a replica", "engine is "+mode.String())
		}
		end := e.idx.End()
		return e.wb.Repaired() && end.Reached(since), nil
	})
	if err != nil {
		return end, fmt.Errorf("resource %s: replay up to %v: %w", e.cfg.Resource, since, err)
	}
	if err := e.ReadOwn(p, off); err != nil {
		return end, err
	}
	return e.idx.End(), nil
}

// LostFrom is the start of the part that was lost when the disk was truncated; math.MaxInt64: nothing was lost. It is
// reset when a resync has copied that part.
func (e *Engine) LostFrom() int64 { return e.disk.TruncatedFrom() }

// checkLost fails if a read of the range would need a lost part of the disk.
func (e *Engine) checkLost(off, length int64) error {
	if off+length <= e.disk.TruncatedFrom() {
		return nil
	}
	for _, p := range e.idx.Lookup(nil, off, off+length) {
		if p.Log == nil && p.End() > e.disk.TruncatedFrom() {
			return e.disk.Truncated()
		}
	}
	return nil
}
