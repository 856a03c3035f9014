package fencing

import (
	"mars/device"
	"mars/device/nbd"
	"mars/internal/sys/inplace"
	"mars/logfile"
)

// Engine is an engine whose requests the fencing enforcer checks. The methods that it adds to a Space do not block.
type Engine interface {
	device.Space
	// LogEnd returns a position that is not before any write whose Submit has returned.
	LogEnd() logfile.Position
	// SyncWhen flushes the log, and delays the answer until allowed returns true or an error. allowed gets the position
	// up to which the log has the earlier writes.
	SyncWhen(allowed func(end logfile.Position) (bool, error), done func(error))
	// RecheckFlushes calls allowed again for each FLUSH that waits.
	RecheckFlushes()
}

// Around wraps e so that its requests obey the fence and the rules. Two wrappers of one engine compare equal.
func (g *Enforcer) Around(e Engine) device.Space { return space{e, g} }

type space struct {
	Engine
	enforcer *Enforcer
}

func (s space) Submit(ops []nbd.Op) error {
	if s.enforcer.Fence.Raised() {
		return errFenced
	}
	began, err := s.enforcer.admit(true)
	if err == nil {
		err = s.Engine.Submit(ops)
		s.enforcer.noteWrite(s.Engine, began)
	}
	if r := s.enforcer.rules.Load(); r != nil && r.Deposed {
		err = errDeposed // the log has stalled for longer than the failover took
	}
	return s.enforcer.result(err)
}

func (s space) ReadAt(p []byte, off int64) error {
	if s.enforcer.Fence.Raised() {
		return errFenced
	}
	_, err := s.enforcer.admit(false)
	if err == nil {
		err = s.Engine.ReadAt(p, off)
	}
	return s.enforcer.result(err)
}

func (s space) Extents(dst []nbd.Extent, off, end int64, limit int) ([]nbd.Extent, error) {
	if _, err := s.enforcer.admit(false); err != nil {
		return dst, err
	}
	return s.Engine.Extents(dst, off, end, limit)
}

func (s space) TryReadAt(p []byte, off int64) (done bool, err error) {
	if s.enforcer.Fenced() {
		return false, nil
	}
	done, err = s.Engine.TryReadAt(p, off)
	return done && !s.enforcer.Fence.Raised(), err
}

// Locate implements inplace.Locator. A front end calls it again after the read.
func (s space) Locate(off, length int64) (inplace.Place, bool) {
	if s.enforcer.Fenced() || s.enforcer.Fence.Raised() {
		return inplace.Place{}, false
	}
	return s.Engine.Locate(off, length)
}

func (s space) Sync(done func(error)) {
	if s.enforcer.Fence.Raised() {
		done(errFenced)
		return
	}
	allowed := func(end logfile.Position) (bool, error) { return s.enforcer.judgeFlush(s.Engine, end) }
	s.SyncWhen(allowed, func(err error) { done(s.enforcer.result(err)) })
}

// SyncNow leaves a FLUSH to Sync if it may have to wait.
func (s space) SyncNow() (done bool, err error) {
	if s.enforcer.Fence.Raised() || s.enforcer.delaysFlush() {
		return false, nil
	}
	done, err = s.Engine.SyncNow()
	if !done {
		return false, err
	}
	if err == nil && s.enforcer.delaysFlush() {
		return false, nil
	}
	return true, s.enforcer.result(err)
}
