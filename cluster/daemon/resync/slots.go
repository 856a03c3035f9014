package resync

import (
	"slices"
	"strings"
	"sync"

	"mars/symlinktree"
)

// Wish is the request of a resource of this node for a slot in which to resync.
type Wish struct {
	Res     symlinktree.Resource
	Able    bool // the resync could run now: it is not paused, its source is reachable, the disk is open
	Running bool
}

// Turns returns which resyncs may run: at most limit at a time, any number if limit is 0. Running ones continue. Others
// follow in the order of prefer, then by name. A resync that cannot run uses no slot.
func Turns(limit int, prefer []string, policies []Wish) map[symlinktree.Resource]bool {
	rank := func(w Wish) int {
		if i := slices.Index(prefer, string(w.Res)); i >= 0 {
			return i
		}
		return len(prefer)
	}
	list := slices.Clone(policies)
	slices.SortFunc(list, func(a, b Wish) int {
		switch {
		case a.Running != b.Running:
			if a.Running {
				return -1
			}
			return 1
		case rank(a) != rank(b):
			return rank(a) - rank(b)
		}
		return strings.Compare(string(a.Res), string(b.Res))
	})
	turns := make(map[symlinktree.Resource]bool)
	for _, w := range list {
		if w.Able && (limit <= 0 || len(turns) < limit) {
			turns[w.Res] = true
		}
	}
	return turns
}

// Slots limits how many resyncs run on this node at the same time. The zero value is ready to use.
type Slots struct {
	mu      sync.Mutex
	running map[symlinktree.Resource]bool
}

// acquire reserves a slot; false: none is free.
func (s *Slots) acquire(r symlinktree.Resource, limit int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if limit > 0 && len(s.running) >= limit && !s.running[r] {
		return false
	}
	if s.running == nil {
		s.running = make(map[symlinktree.Resource]bool)
	}
	s.running[r] = true
	return true
}

// release frees the slot of a resource, and reports whether it had one.
func (s *Slots) release(r symlinktree.Resource) (was bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	was = s.running[r]
	delete(s.running, r)
	return was
}

// Has reports whether the resync of a resource is running.
func (s *Slots) Has(r symlinktree.Resource) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.running[r]
}
