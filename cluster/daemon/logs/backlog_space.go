package logs

import (
	"sync"

	"mars/symlinktree"
)

// BacklogSpace adds up how the resources of a node use its space for logs. The zero value is ready, and safe for concurrent use.
type BacklogSpace struct {
	mu   sync.Mutex
	uses map[symlinktree.Resource]use
}

// use describes the logs of one resource.
type use struct {
	growth    int64 // of those that a member needs, in bytes per second
	deletable int64 // bytes of the others
}

func (s *BacklogSpace) set(r symlinktree.Resource, u use) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if u == (use{}) {
		delete(s.uses, r)
		return
	}
	if s.uses == nil {
		s.uses = make(map[symlinktree.Resource]use)
	}
	s.uses[r] = u
}

// fullIn returns the seconds for which the free bytes and the space of deletable logs last; 0 if no backlog grows.
func (s *BacklogSpace) fullIn(free int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	var growth int64
	for _, u := range s.uses {
		growth += u.growth
		free += u.deletable
	}
	if growth == 0 {
		return 0
	}
	return max(1, free/growth)
}
