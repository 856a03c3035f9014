// Package fence stops a primary that cannot be demoted, because it cannot write its tree.
//
// # Guarantees
//
// After Raise no read, write or FLUSH succeeds, even if it has begun before. Raise needs neither /mars nor the engine.
// The fence outlives marsd, like a block device, but not a reboot.
//
// # Non-guarantees
//
// A write that has begun before can still reach the log. A request that is blocked stays blocked.
package fence

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"

	"mars/cluster/internal/role/takeover"
	"mars/device"
	"mars/device/nbd"
	"mars/logfile"
	"mars/symlinktree"
)

// errFenced is ESHUTDOWN, so that an opener repeats its request on the next primary.
var errFenced = fmt.Errorf("this node has lost the primary role: %w", syscall.ESHUTDOWN)

// Fence belongs to one resource. The zero value is ready, and safe for concurrent use.
type Fence struct {
	file  string
	mu    sync.Mutex // held while state changes
	state atomic.Pointer[takeover.Fenced]
}

// KeepIn names the file that carries the fence from one marsd to the next, and reads it. Call it first.
func (f *Fence) KeepIn(file string) {
	f.file = file
	if text, err := os.ReadFile(file); err == nil {
		order, _ := strconv.ParseInt(string(text), 10, 64)
		f.state.Store(&takeover.Fenced{Order: symlinktree.Stamp(max(1, order))})
	}
}

// Raised reports whether requests fail.
func (f *Fence) Raised() bool { return f.state.Load() != nil }

// State returns what the node publishes.
func (f *Fence) State() (none takeover.Fenced) {
	if s := f.state.Load(); s != nil {
		return *s
	}
	return none
}

// Raise obeys the designation with this stamp. After an error the fence stands, but ends with this marsd.
func (f *Fence) Raise(order symlinktree.Stamp) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state.Store(&takeover.Fenced{Order: order})
	if f.file == "" {
		return nil
	}
	return os.WriteFile(f.file, strconv.AppendInt(nil, int64(order), 10), 0o600)
}

// NoteEnd adds the end of the durable log to the fence for an order.
func (f *Fence) NoteEnd(order symlinktree.Stamp, end logfile.Position) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.State().Order == order {
		f.state.Store(&takeover.Fenced{Order: order, End: end})
	}
}

// Lift ends the fence, unless it was raised for a newer designation than order.
func (f *Fence) Lift(order symlinktree.Stamp) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.Raised() || f.State().Order > order {
		return nil
	}
	f.state.Store(nil)
	if err := os.Remove(f.file); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Around wraps s so that its requests fail while the fence is raised. Two wrappers of one s compare equal.
func (f *Fence) Around(s device.Space) device.Space { return space{s, f} }

type space struct {
	device.Space
	fence *Fence
}

func (s space) result(err error) error {
	if s.fence.Raised() {
		return errFenced
	}
	return err
}

func (s space) Submit(ops []nbd.Op) error {
	if s.fence.Raised() {
		return errFenced
	}
	return s.result(s.Space.Submit(ops))
}

func (s space) ReadAt(p []byte, off int64) error {
	if s.fence.Raised() {
		return errFenced
	}
	return s.result(s.Space.ReadAt(p, off))
}

func (s space) TryReadAt(p []byte, off int64) (bool, error) {
	done, err := s.Space.TryReadAt(p, off)
	return done && !s.fence.Raised(), err
}

func (s space) Sync(done func(error)) {
	if s.fence.Raised() {
		done(errFenced)
		return
	}
	s.Space.Sync(func(err error) { done(s.result(err)) })
}

func (s space) SyncNow() (done bool, err error) {
	if !s.fence.Raised() {
		done, err = s.Space.SyncNow()
	}
	if done {
		err = s.result(err)
	}
	return done, err
}
