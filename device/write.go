package device

import (
	"fmt"
	"syscall"

	"mars/device/internal/logging"
	"mars/device/internal/request"
	"mars/logfile"
)

// Backend is an Engine as its clients use it. It is a Space.
type Backend struct{ *Engine }

// Backend returns the engine for its clients.
func (e *Engine) Backend() Backend { return Backend{e} }

// Sync implements request.Backend.
func (b Backend) Sync(done func(error)) { b.Engine.Flush(done) }

// SyncNow implements request.Backend.
func (b Backend) SyncNow() (done bool, err error) { return b.Engine.FlushNow() }

// SyncWhen syncs like Sync, and also delays the answer until a condition holds; see logging.ConfirmRequest. The fencing in
// marsd uses it and the next two methods.
func (b Backend) SyncWhen(allowed func(end logfile.Position) (bool, error), done func(error)) {
	b.writes.Flush(logging.ConfirmRequest{Allowed: allowed, Done: done})
}

// RecheckFlushes is called when the condition of a SyncWhen may have changed.
func (b Backend) RecheckFlushes() { b.confirm.Recheck() }

// LimitLog announces the size at which marsd rotates the log; see logging.Log.SetLimit.
func (e *Engine) LimitLog(size int64, reached func()) { e.logging.SetLimit(size, reached) }

// LogLimit returns the size of LimitLog.
func (e *Engine) LogLimit() int64 { return e.logging.Limit() }

// LimitBacklog slows writers down to the speed of the disk while that lacks more than so many bytes of log; 0: never.
func (e *Engine) LimitBacklog(bytes int64) { e.idx.LimitBacklog(bytes) }

// WaitsForWriteback reports whether LimitBacklog slows writers down.
func (e *Engine) WaitsForWriteback() bool { return e.logging.WaitsForDisk() }

// Backlog returns how many bytes of log the disk lacks.
func (e *Engine) Backlog() int64 { return e.idx.Backlog() }

// Submit logs ops in this order. When it returns nil, all are written to the log, with DurabilityAlways also synced,
// and reads see them. After an error none is acknowledged, and each may or may not have happened.
//
// In emergency mode they go to the disk instead (StartBypass).
func (e *Engine) Submit(ops []request.Op) error { return e.writes.Submit(ops) }

// MinBlock is the size of the smallest request that clients may send, in bytes.
func (e *Engine) MinBlock() uint32 {
	if e.cfg.ZeroesAsWrites {
		return logging.SectorSize
	}
	return 1
}

// FlushNow makes all submitted writes durable in the caller's goroutine; it implements Backend.SyncNow. Concurrent
// callers share one fdatasync. If FLUSH also waits for members, it does nothing and returns false.
func (e *Engine) FlushNow() (done bool, err error) { return e.writes.FlushNow() }

// Flush calls done when everything is durable whose Submit has returned, on any connection: Backend.Sync. It does
// not block.
func (e *Engine) Flush(done func(error)) { e.writes.Flush(logging.ConfirmRequest{Done: done}) }

// Confirm says for how many members a FLUSH or FUA waits, beyond this node's log: they must have received the log up to
// there. The zero value waits for no member.
type Confirm = logging.Confirm

// ConfirmStatus is the present state of the confirmations.
type ConfirmStatus = logging.ConfirmStatus

// SetConfirm changes for how many members FLUSH and FUA wait. It also applies to requests that are already waiting. It
// reports whether c differs from the present setting.
func (e *Engine) SetConfirm(c Confirm) bool { return e.confirm.Set(c) }

// AbandonConfirm answers with ESHUTDOWN all FLUSH and FUA requests that wait for members, and all later ones that would.
// It is for a program that is about to close the engine.
func (e *Engine) AbandonConfirm() {
	e.confirm.Close(fmt.Errorf("resource %s: marsd stops, and too few members have the log: %w", e.cfg.Resource, syscall.ESHUTDOWN))
}

// RefuseConfirm answers with err all FLUSH and FUA requests of a mode that waits for members, also those that are already
// waiting. nil ends that. It is for a primary whose log no longer continues the history of its resource.
func (e *Engine) RefuseConfirm(err error) { e.confirm.Refuse(err) }

// Received reports that a member has received this node's logs up to pos. Reports may come late, twice and in any order.
func (e *Engine) Received(member string, pos logfile.Position) error {
	return e.confirm.Received(member, pos)
}

// KeepMembers drops the reports of all other nodes, which are no longer members.
func (e *Engine) KeepMembers(members []string) { e.confirm.KeepMembers(members) }
