package fencing

import (
	"errors"
	"path/filepath"
	"testing"

	"mars/device"
	"mars/device/nbd"
	"mars/internal/sys/inplace"
	"mars/logfile"
)

// hookedEngine succeeds in each request, after it has called during.
type hookedEngine struct {
	engine
	during func()
}

func (e *hookedEngine) Submit([]nbd.Op) error      { e.during(); return nil }
func (e *hookedEngine) ReadAt([]byte, int64) error { e.during(); return nil }
func (e *hookedEngine) SyncNow() (bool, error)     { e.during(); return true, nil }

func (e *hookedEngine) SyncWhen(_ func(logfile.Position) (bool, error), done func(error)) {
	e.during()
	done(nil)
}

func TestNoRequestSucceeds(t *testing.T) {
	flush := func(s device.Space) (err error) { s.Sync(func(e error) { err = e }); return err }
	for name, request := range map[string]func(device.Space) error{
		"write": func(s device.Space) error { return s.Submit(nil) },
		"read":  func(s device.Space) error { return s.ReadAt(nil, 0) },
		"flush": flush,
		"blocking flush": func(s device.Space) error {
			if done, err := s.SyncNow(); done {
				return err
			}
			return flush(s)
		},
	} {
		var g Enforcer
		before := request(g.Around(&hookedEngine{during: func() {}}))
		during := request(g.Around(&hookedEngine{during: func() { _ = g.Fence.Raise(1) }}))
		after := request(g.Around(&hookedEngine{during: func() { t.Errorf("a %s passes the fence", name) }}))
		if before != nil || during == nil || after == nil {
			t.Errorf("%s: results before, during and after Raise: %v, %v, %v", name, before, during, after)
		}
	}
}

func TestNoReadInPlaceBehindFence(t *testing.T) {
	var g Enforcer
	s := g.Around(&engine{})
	_, before := inplace.Locate(s, 0, 1)
	_ = g.Fence.Raise(1)
	if _, after := inplace.Locate(s, 0, 1); !before || after {
		t.Errorf("a range has a place before Raise: %v, and after it: %v", before, after)
	}
}

func TestFenceOutlivesDaemon(t *testing.T) {
	file := filepath.Join(t.TempDir(), "fence")
	start := func() *Fence { f := new(Fence); f.KeepIn(file); return f }
	if err := errors.Join(start().Raise(5), start().Lift(4)); err != nil || !start().Raised() {
		t.Errorf("a restart or an older designation lifts the fence (%v)", err)
	}
	if err := start().Lift(6); err != nil || start().Raised() {
		t.Errorf("a newer designation does not lift the fence (%v)", err)
	}
}
