package device

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"mars/device/internal/report"
	"mars/internal/sys/wait"
)

// DiskFailure is the state of a disk that keeps failing, is full or hangs. It ends when the disk works again. Meanwhile
// the log takes writes until the index is full, and methods that would wait for the disk return ErrDiskFailed. Despite
// that error, StopLogging has closed the log, and SetReplay has set its switch. Only the requests of clients wait:
// those that need a hanging disk, and writes that find the index full, unless the disk is full, too.
type DiskFailure struct {
	Kind  DiskFailureKind
	Since time.Time
	Err   error // wraps ErrDiskFailed
}

// DiskFailureKind says how a disk has failed.
type DiskFailureKind int

// The kinds of DiskFailure.
const (
	DiskFailing DiskFailureKind = iota // writeback, or all reads, have failed for DiskErrorTimeout
	DiskFull                           // writeback has found no space for DiskErrorTimeout
	DiskHanging                        // a call has had no answer for DiskDeadline
)

func (k DiskFailureKind) String() string { return [...]string{"failing", "full", "hanging"}[k] }

func (e *Engine) diskFailure() *DiskFailure {
	switch f := e.rep.Failure(); {
	case f == nil:
		return nil
	case report.IsHang(f):
		return &DiskFailure{DiskHanging, f.Since, f}
	case report.NoSpace(f):
		return &DiskFailure{DiskFull, f.Since, f}
	default:
		return &DiskFailure{DiskFailing, f.Since, f}
	}
}

// ErrDiskFailed: the operation needs a disk that keeps failing, is full or hangs.
var ErrDiskFailed = report.ErrDiskFailed

// WaitForDisk says whether requests wait during a DiskFailure, as they do at first, or fail with EIO. It also applies to
// those that are waiting already.
func (e *Engine) WaitForDisk(waits bool) { e.gracePeriod.Set(waits) }

// failureTimeout is how long errors must last to be a DiskFailure.
func (c *EngineConfig) failureTimeout() time.Duration { return min(c.DiskErrorTimeout, c.DiskDeadline) }

// prober reads the disk after a failed read or a hang, until that works. Writeback finds the other failures.
type prober struct {
	e       *Engine
	suspect chan struct{}
	failed  atomic.Bool

	mu sync.Mutex // held from the check for a hang until the hang is reported
}

// hangChanged is called when a call on the disk has become overdue, or the last such call has returned.
func (p *prober) hangChanged() {
	if p.e.ctx.Err() != nil {
		return
	}
	if err := p.e.disk.Hang(); err != nil {
		p.e.rep.NoteFault(err)
		p.report(err)
	}
	wait.TrySend(p.suspect)
	p.e.diskWriter.HangChanged()
}

func (p *prober) report(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	err = cmp.Or(p.e.disk.Hang(), err)
	p.failed.Store(err != nil)
	p.e.rep.SetFailure(report.ByProbe, err)
	p.e.idx.WakeWaiters()
}

func (p *prober) run() {
	ctx, timeout := p.e.ctx, p.e.cfg.failureTimeout()
	for wait.For(ctx, p.suspect) == nil {
		for since := time.Now(); wait.Sleep(ctx, timeout/10) == nil; {
			err := p.e.disk.Probe()
			if p.failed.Load() || time.Since(since) >= timeout {
				p.report(err)
			}
			if err == nil {
				break
			}
		}
	}
}
