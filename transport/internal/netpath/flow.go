package netpath

import (
	"context"
	"slices"
	"time"
)

const (
	// signOfLife is the number of bytes that a flow may send as a keepalive when it has waited for too long.
	signOfLife = 32
	// recent is how long a rank counts as active, and a flow as short of connections.
	recent = 2 * time.Second
)

// Flow is a stream of bytes over one or more sockets. One goroutine calls its methods, except for Add and Written.
type Flow struct {
	path    *Path
	first   *Socket
	maxWait time.Duration
	grants  chan Grant

	// The Path guards these fields.
	sockets []*Socket
	place   int64 // in the queue of its rank; the lowest one is first
	rank    Rank
	wanted  int64 // bytes for which it waits
	small   bool  // its backlog and its bytes in flight are within smallFlush
	starved bool  // it has waited for its sockets
}

// Grant is the permission to write to a socket.
type Grant struct {
	Socket *Socket
	Bytes  int
}

// NewFlow begins a flow. After maxWait without a turn it may send a few bytes on its first socket, so that the receiver
// does not take it for dead.
func (l *Path) NewFlow(first *Socket, maxWait time.Duration) *Flow {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.places++
	return &Flow{path: l, first: first, place: l.places, maxWait: maxWait, grants: make(chan Grant, 1), sockets: []*Socket{first}}
}

// Begin sets the rank of the next bytes, and reports whether they have to be acquired. That is not necessary on a
// low-latency path without a queue, unless logs and copies compete for it.
func (f *Flow) Begin(rank Rank) (inTurns bool) {
	state, ok := f.first.gauge()
	if !ok {
		return false
	}
	l := f.path
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	f.rank = rank
	l.ranks[rank].activeAt = now
	active := func(r Rank) bool { return now.Sub(l.ranks[r].activeAt) < recent }
	compete := active(Copy) && (active(Log) || active(Awaited))
	return compete || state.far() || state.RoundTrip >= minQueue/2
}

// Acquire waits until the flow may write some of so many bytes, which are the first ones of its backlog.
// Written has to follow, unless ctx has ended.
func (f *Flow) Acquire(ctx context.Context, bytes int, backlog int64) (Grant, error) {
	if ctx.Err() != nil {
		return Grant{}, context.Cause(ctx)
	}
	f.request(bytes, backlog)
	if len(f.grants) > 0 {
		return <-f.grants, nil
	}
	overdue := time.NewTimer(f.maxWait)
	defer overdue.Stop()
	select {
	case g := <-f.grants:
		return g, nil
	case <-overdue.C:
		return f.endWait(), nil
	case <-ctx.Done():
		f.Written(f.endWait())
		return Grant{}, context.Cause(ctx)
	}
}

func (f *Flow) request(bytes int, backlog int64) {
	l := f.path
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	f.wanted = int64(bytes)
	f.small = backlog+f.first.underWay() <= smallFlush
	for _, s := range f.sockets {
		l.watch(s, now)
	}
	l.enqueue(f)
	l.dispatch(now)
}

// endWait returns the grant that has just been made, or else one for a keepalive.
func (f *Flow) endWait() Grant {
	l := f.path
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.dequeue(f) {
		return l.grant(f, f.first, signOfLife)
	}
	return <-f.grants
}

// Written ends a grant, also if the write has failed.
func (f *Flow) Written(g Grant) {
	l := f.path
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.update(g.Socket, int64(g.Bytes), now)
	if slices.Contains(l.ranks[f.rank].waiting, f) {
		l.dispatch(now)
	}
}

// freeSocket returns the first socket with room, or nil. So the last ones become idle if the flow has too many.
func (f *Flow) freeSocket() (*Socket, int64) {
	for _, s := range f.sockets {
		if room := f.path.roomIn(s); room > 0 {
			return s, room
		}
	}
	return nil, 0
}

// roomIn returns how many bytes a socket should get now.
func (l *Path) roomIn(s *Socket) int64 {
	if l.pacer.rate > 0 {
		return s.pacedRoom(int64(l.pacer.burst()))
	}
	return s.room(l.interval())
}
