package netpath

import (
	"maps"
	"slices"
	"time"
)

const (
	// maxFurther is the most connections that all flows of a path have beyond their first.
	maxFurther = 128
	// firstFlight is about what a new connection sends in its first round trip, in bytes.
	firstFlight = 16 << 10
	// usualBuffer is what a connection can have in flight with the default buffers of Linux, in bytes.
	usualBuffer = 2 << 20
	// minBacklog is what a new connection sends in the time that it takes to open further ones, in bytes.
	minBacklog = 8 * firstFlight
)

// Starved reports whether the flow has waited for its own connection since the last call, although the path has room.
func (f *Flow) Starved() bool {
	l := f.path
	l.mu.Lock()
	defer l.mu.Unlock()
	starved := f.starved
	f.starved = false
	return starved && f.first.state.far() && !f.first.state.Stuck && !l.control.full()
}

// MayNeedMore reports whether the round trip is long and the backlog large, so that one connection may be too few.
func (f *Flow) MayNeedMore(backlog int64) bool {
	if backlog < minBacklog {
		return false
	}
	state, _ := f.first.gauge()
	return state.far()
}

// Needs returns how many connections the flow should have for a backlog of so many bytes; 0 if it has enough. It has
// too few if they cannot send the backlog in one round trip, although the path has room.
func (f *Flow) Needs(backlog int64) int {
	if backlog < minBacklog {
		return 0
	}
	l := f.path
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.watch(f.first, now)
	if !f.first.state.far() || l.holdsBack(f.rank, now) {
		return 0
	}
	lacking := min(backlog, l.control.useful())
	for _, s := range f.sockets {
		if s.state.Stuck {
			return 0
		}
		lacking -= min(s.state.Window, usualBuffer)
	}
	if lacking < firstFlight {
		return 0
	}
	l.needy[f] = now
	further := min(int(lacking/firstFlight), maxFurther-l.further)
	return min(len(f.sockets)+further, l.fairShare(now))
}

// holdsBack reports whether the path is saturated with traffic that a rank cannot displace.
func (l *Path) holdsBack(rank Rank, now time.Time) bool {
	for later := rank + 1; later < numRanks; later++ {
		if now.Sub(l.ranks[later].activeAt) < recent {
			return false
		}
	}
	return l.control.full()
}

// fairShare returns how many connections each flow may have.
func (l *Path) fairShare(now time.Time) int {
	maps.DeleteFunc(l.needy, func(_ *Flow, at time.Time) bool { return now.Sub(at) > recent })
	useful := int(l.control.useful()/firstFlight) / max(len(l.needy), 1)
	available := maxFurther / (len(l.needy) + 1) // one share remains for the next flow
	return 1 + min(useful, available)
}

// Share returns how many connections the flow may keep, while other flows need some.
func (f *Flow) Share() int {
	f.path.mu.Lock()
	defer f.path.mu.Unlock()
	return f.path.fairShare(time.Now())
}

// Add gives the flow a further socket, until Remove. It returns false if the path has too many.
func (f *Flow) Add(s *Socket) bool {
	l := f.path
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.further >= maxFurther {
		return false
	}
	l.further++
	f.sockets = append(f.sockets, s)
	l.watch(s, time.Now())
	return true
}

// Remove takes a further socket from the flow.
func (f *Flow) Remove(s *Socket) {
	l := f.path
	l.mu.Lock()
	defer l.mu.Unlock()
	l.further--
	f.sockets = slices.DeleteFunc(f.sockets, func(other *Socket) bool { return other == s })
}
