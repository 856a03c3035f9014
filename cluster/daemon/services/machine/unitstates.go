package machine

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"mars/internal/sys/systemd"
	"mars/internal/sys/wait"
)

const (
	answerLife   = 500 * time.Millisecond // for so long an answer of systemd serves further resources
	interestLife = 10 * time.Second       // for so long after its last use a unit is a part of each question
)

// unitStates asks systemd about the units of all resources at once, because each question starts a process.
type unitStates struct {
	engine  *systemd.Engine
	expired atomic.Bool

	mu       wait.Mutex
	used     map[string]time.Time
	last     systemdState
	answered time.Time
}

type systemdState struct {
	units     map[string]systemd.State
	shutsDown bool
}

// expire makes the next call of get ask systemd.
func (u *unitStates) expire() { u.expired.Store(true) }

// get returns a state that has at least the named units.
func (u *unitStates) get(ctx context.Context, names []string) (systemdState, error) {
	if !u.engine.Available() {
		return systemdState{}, nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.expired.Swap(false) {
		u.answered = time.Time{}
	}
	if u.used == nil {
		u.used = map[string]time.Time{}
	}
	maps.DeleteFunc(u.used, func(_ string, at time.Time) bool { return time.Since(at) > interestLife })
	serves := time.Since(u.answered) < answerLife
	for _, name := range names {
		u.used[name] = time.Now()
		_, has := u.last.units[name]
		serves = serves && has
	}
	if serves {
		return u.last, nil
	}

	units, err := u.engine.States(ctx, slices.Sorted(maps.Keys(u.used)))
	if err != nil {
		return systemdState{}, err
	}
	// In this order, a unit that a shutdown has stopped is never taken for one that has died.
	shutsDown := u.engine.ShutsDown(ctx)
	if err := ctx.Err(); err != nil {
		return systemdState{}, err
	}
	u.last = systemdState{units, shutsDown}
	u.answered = time.Now()
	return u.last, nil
}
