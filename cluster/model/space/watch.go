package space

import (
	"sync"
	"time"
)

// Watch tracks the level of the file system of the logs, and which resources are in emergency mode. Its methods can be
// called from any goroutine.
type Watch struct {
	reserves Reserves
	allowed  bool

	mu          sync.Mutex
	level       int
	free, total int64
	near        bool
	fetched     int64 // bytes fetched since the last measurement
	resources   map[string]*resource
}

type resource struct {
	limit     int64 // percent, 0 = none
	emergency bool
	holdUntil time.Time // emergency mode lasts until then at least
}

// NewWatch returns a Watch at level 0. allowed tells whether primaries may go into emergency mode.
func NewWatch(reserves Reserves, allowed bool) *Watch {
	return &Watch{reserves: reserves, allowed: allowed, resources: make(map[string]*resource)}
}

// Inherit continues from the level that an earlier marsd has published, lowered as far as the present free space
// allows.
func (w *Watch) Inherit(level int, free, total int64) {
	level = min(max(level, 0), LevelEmergency)
	for next := w.reserves.nextLevel(level, free, total); next != level; next = w.reserves.nextLevel(level, free, total) {
		level = next
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.level = level
	w.free = free
	w.total = total
}

// Open adds a resource. was tells whether it was in emergency mode before a restart: then it stays so until there is
// enough space to leave it, which is more than it takes to enter it.
func (w *Watch) Open(name string, was bool, limit int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	rest, all := w.reserves.Rest(w.free, w.total)
	w.resources[name] = &resource{limit: limit, emergency: inEmergency(was, w.level, limit, rest, all)}
}

// Close removes a resource.
func (w *Watch) Close(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.resources, name)
}

// Exact reports whether an exact measurement is needed, which includes the space that logs have allocated ahead.
func (w *Watch) Exact(free, total int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.resources {
		if r.limit > 0 {
			return true
		}
	}
	return free < w.reserves.threshold(LevelWarn, total)
}

// Look records the free space. It returns the present and the previous level, and the resources that are affected by a
// change.
func (w *Watch) Look(free, total int64, now time.Time) (level, was int, changed []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	was = w.level
	w.level = w.reserves.nextLevel(was, free, total)
	w.free = free
	w.total = total
	rest, all := w.reserves.Rest(free, total)
	near := false // all resources delete logs if one is near its limit
	for _, r := range w.resources {
		near = near || (r.limit > 0 && isBelow(r.limit+nearLimit, rest, all))
	}
	for name, r := range w.resources {
		emergency := inEmergency(r.emergency, w.level, r.limit, rest, all) || now.Before(r.holdUntil)
		if emergency != r.emergency || near != w.near || w.level != was {
			changed = append(changed, name)
		}
		r.emergency = emergency
	}
	w.near = near
	return w.level, was, changed
}

// Bypass records that a log got no space, even if the file system seems to have some. The resource is in emergency mode
// until then at least.
func (w *Watch) Bypass(name string, until time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r := w.resources[name]; r != nil {
		r.emergency, r.holdUntil = true, until
	}
}

// State returns the state of a resource with this emergency-limit.
func (w *Watch) State(name string, limit int64) State {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := State{Level: w.level, Free: w.free, Limit: limit, Near: w.near, Allowed: w.allowed}
	if w.level > 0 {
		s.Below = w.reserves.threshold(w.level, w.total)
	}
	if r := w.resources[name]; r != nil {
		rest, all := w.reserves.Rest(w.free, w.total)
		r.limit, s.Emergency = limit, r.emergency
		s.Held = s.Emergency && !inEmergency(true, w.level, limit, rest, all)
	}
	return s
}

// Rest returns the free space without the reserves.
func (w *Watch) Rest() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	rest, _ := w.reserves.Rest(w.free, w.total)
	return rest
}

// checkBytes is how much may be fetched between two measurements, in bytes.
const checkBytes = 1 << 20

// Fetched counts fetched bytes. It returns the level, and whether to measure the free space now: between two periodic
// measurements, a fast peer can fill any reserve.
func (w *Watch) Fetched(bytes int) (level int, look bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fetched += int64(bytes)
	if w.fetched >= checkBytes {
		w.fetched, look = 0, true
	}
	return w.level, look
}
