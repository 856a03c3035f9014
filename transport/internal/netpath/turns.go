package netpath

import (
	"cmp"
	"slices"
	"time"
)

// Rank orders the flows on a saturated path.
type Rank int

// The ranks, from the first to the last.
const (
	Awaited Rank = iota // a log for which a FLUSH waits
	Log
	Copy
	numRanks
)

const (
	minGrant = 4 << 10
	maxGrant = 256 << 10
	// share is the number of bytes of a rank for which each later one may send one byte out of turn.
	share = 9
	// smallFlush is how many bytes an Awaited flow can send in a round trip without waiting for its turn.
	smallFlush = 64 << 10
)

// rankState has the flows of one Rank.
type rankState struct {
	waiting  []*Flow
	credit   int64     // bytes that it may send out of turn
	heldAt   time.Time // when the path was last too full for it
	activeAt time.Time // when it last had something to send
}

// enqueue lets a flow wait.
func (l *Path) enqueue(f *Flow) {
	rank := &l.ranks[f.rank]
	at, _ := slices.BinarySearchFunc(rank.waiting, f, func(a, b *Flow) int { return cmp.Compare(a.place, b.place) })
	rank.waiting = slices.Insert(rank.waiting, at, f)
}

// dequeue reports whether the flow was waiting.
func (l *Path) dequeue(f *Flow) bool {
	rank := &l.ranks[f.rank]
	at := slices.Index(rank.waiting, f)
	if at >= 0 {
		rank.waiting = slices.Delete(rank.waiting, at, at+1)
	}
	return at >= 0
}

// dispatch serves waiting flows: first the ranks with credit, and then all in their order.
func (l *Path) dispatch(now time.Time) {
	l.pacer.refill(l.control.ceiling.rate, now.Sub(l.pacedAt))
	l.pacedAt = now
	for rank := range numRanks {
		for l.ranks[rank].credit > 0 && l.serveNext(rank, now) {
		}
	}
	for rank := range numRanks {
		for l.serveNext(rank, now) {
		}
		// A flow does not wait while it writes, so the room stays reserved for its rank for a few ticks.
		if now.Sub(l.ranks[rank].heldAt) < 3*l.interval() {
			return
		}
	}
}

// serveNext serves the first flow of a rank that can send, and reports whether there was one.
func (l *Path) serveNext(rank Rank, now time.Time) bool {
	allowed := l.control.allowed()
	allowedOutOfTurn := l.control.window*9/8 + smallFlush
	for _, f := range l.ranks[rank].waiting {
		s, room := f.freeSocket()
		if s == nil {
			f.starved = true
			continue
		}
		isSmallFlush := rank == Awaited && f.small
		outOfTurn := isSmallFlush || l.ranks[rank].credit > 0
		fitsWindow := l.underWay < allowed || (outOfTurn && l.underWay < allowedOutOfTurn)
		if fitsWindow && (isSmallFlush || l.pacer.ready()) {
			l.dequeue(f)
			if rank != Copy { // logs take turns, but a copy is useful only once it is complete
				l.places++
				f.place = l.places
			}
			if !isSmallFlush {
				room = min(room, max(allowed/32, minGrant), l.pacer.portion(), maxGrant)
			}
			f.grants <- l.grant(f, s, room)
			return true
		}
		l.sample.limited = l.sample.limited || !fitsWindow
		l.ranks[rank].heldAt = now
		if rank != Awaited {
			break
		}
	}
	return false
}

// grant lets a flow write about so many bytes to a socket.
func (l *Path) grant(f *Flow, s *Socket, bytes int64) Grant {
	if f.wanted < bytes+bytes/4 { // a small rest would cost a packet of its own
		bytes = f.wanted
	}
	l.underWay -= s.underWay()
	l.pacer.spend(bytes)
	s.granted += bytes
	s.rank = f.rank
	l.underWay += s.underWay()
	if l.ranks[f.rank].credit > 0 {
		l.ranks[f.rank].credit -= bytes
	}
	for later := f.rank + 1; later < numRanks; later++ {
		l.ranks[later].credit = min(l.ranks[later].credit+bytes/share, maxGrant)
	}
	return Grant{Socket: s, Bytes: int(bytes)}
}
