package fencing

import (
	"errors"
	"io/fs"
	"os"
	"strconv"
	"sync"
	"sync/atomic"

	"mars/cluster/model/failover"
	"mars/logfile"
	"mars/symlinktree"
)

// Fence stops a primary that cannot be demoted, because it cannot write its tree. The zero value is ready, and safe for
// concurrent use.
type Fence struct {
	file  string
	mu    sync.Mutex // held while state changes
	state atomic.Pointer[failover.Fenced]
}

// KeepIn names the file that carries the fence from one marsd to the next, and reads it. Call it first.
func (f *Fence) KeepIn(file string) {
	f.file = file
	if text, err := os.ReadFile(file); err == nil {
		order, _ := strconv.ParseInt(string(text), 10, 64)
		f.state.Store(&failover.Fenced{Order: symlinktree.Stamp(max(1, order))})
	}
}

// Raised reports whether requests fail.
func (f *Fence) Raised() bool { return f.state.Load() != nil }

// State returns what the node publishes.
func (f *Fence) State() (none failover.Fenced) {
	if s := f.state.Load(); s != nil {
		return *s
	}
	return none
}

// Raise fences this node because of the designation with this stamp. After an error the fence is in force, but only
// until this marsd exits.
func (f *Fence) Raise(order symlinktree.Stamp) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state.Store(&failover.Fenced{Order: order})
	if f.file == "" {
		return nil
	}
	return os.WriteFile(f.file, strconv.AppendInt(nil, int64(order), 10), 0o600)
}

// NoteEnd adds the end of the durable log to the fence that was raised for the designation order.
func (f *Fence) NoteEnd(order symlinktree.Stamp, end logfile.Position) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.State().Order == order {
		f.state.Store(&failover.Fenced{Order: order, End: end})
	}
}

// Lift lifts the fence, unless it was raised for a newer designation than order.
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
