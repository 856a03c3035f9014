package guard

import (
	"mars/device"
	"mars/device/nbd"
	"mars/logfile"
)

// Log is the log to which a device.Space writes.
type Log interface {
	// End returns a position that is not before any write whose Submit has returned. It does not block.
	End() logfile.Position
}

// Around wraps s so that its requests obey the rules. Two wrappers of the same arguments compare equal.
func (g *Guard) Around(s device.Space, log Log) device.Space { return space{s, log, g} }

type space struct {
	device.Space
	log   Log
	guard *Guard
}

func (s space) Submit(ops []nbd.Op) error {
	began, err := s.guard.admit(true)
	if err == nil {
		err = s.Space.Submit(ops)
		s.guard.noteWrite(s.log, began)
	}
	if r := s.guard.rules.Load(); r != nil && r.Deposed {
		return errDeposed // the log has stalled for longer than the takeover
	}
	return err
}

func (s space) ReadAt(p []byte, off int64) error {
	if _, err := s.guard.admit(false); err != nil {
		return err
	}
	return s.Space.ReadAt(p, off)
}

func (s space) Extents(dst []nbd.Extent, off, end int64, limit int) ([]nbd.Extent, error) {
	if _, err := s.guard.admit(false); err != nil {
		return dst, err
	}
	return s.Space.Extents(dst, off, end, limit)
}

func (s space) TryReadAt(p []byte, off int64) (done bool, err error) {
	if s.guard.Fenced() {
		return false, nil
	}
	return s.Space.TryReadAt(p, off)
}

func (s space) Sync(done func(error)) {
	end, repeats := s.log.End(), s.guard.repeats.Load()
	s.Space.Sync(func(err error) {
		if err != nil {
			done(err)
			return
		}
		s.guard.answerFlush(end, func(err error) {
			if err == nil && s.guard.repeats.Load() != repeats {
				s.Sync(done)
			} else {
				done(err)
			}
		})
	})
}

func (s space) SyncNow() (done bool, err error) {
	if s.delaysFlush() {
		return false, nil
	}
	if done, err = s.Space.SyncNow(); err == nil && s.delaysFlush() {
		return false, nil
	}
	return done, err
}

func (s space) delaysFlush() bool {
	r := s.guard.rules.Load()
	return r != nil && (r.Sync || s.guard.Fenced())
}
