package raftstore

import (
	"bufio"
	"context"
	"io"
	"sync"
	"time"

	"mars/internal/sys/wait"
)

const (
	keepAlive = time.Second
	// silence is the timeout of a connection or a dial. It is needed because TCP waits ever longer before it
	// retransmits a packet.
	silence = 2500 * time.Millisecond
	// The time between two dials doubles from minRedial to keepAlive.
	minRedial = 100 * time.Millisecond
	// connLifetime is how long an unused connection to a node that is not a voter stays open.
	connLifetime = 10 * time.Second
)

// peerConn keeps a connection to another node.
type peerConn struct {
	queue  chan frame
	redial chan struct{} // the node has connected, so it runs
	unused *time.Timer
	ctx    context.Context
}

// delivery is a frame for the voter.
type delivery struct {
	frame
	from  string
	reply chan<- frame
}

// offer drops v if the queue is full or nil. Raft and Swap repeat what is lost.
func offer[T any](queue chan<- T, v T) {
	select {
	case queue <- v:
	default:
	}
}

func (s *Store) deliver(d delivery) {
	if s.greeting.Load() != nil {
		offer(s.inbox, d)
	}
}

// queueTo returns the queue of the connection to another node, and opens that connection if necessary.
func (s *Store) queueTo(node string) chan<- frame {
	s.mu.Lock()
	defer s.mu.Unlock()
	if node == "" || node == s.cfg.Node || s.ctx.Err() != nil {
		return nil
	}
	l := s.conns[node]
	if l == nil || l.ctx.Err() != nil {
		ctx, cancel := context.WithCancel(s.ctx)
		l = &peerConn{make(chan frame, queueLength), make(chan struct{}, 1), time.AfterFunc(connLifetime, cancel), ctx}
		s.conns[node] = l
		s.dialers.Go(func() { s.dial(node, l) })
	}
	l.unused.Reset(connLifetime)
	return l.queue
}

func (s *Store) dial(node string, l *peerConn) {
	defer l.unused.Stop()
	redial := wait.Backoff{Min: minRedial, Max: keepAlive}
	for l.ctx.Err() == nil {
		ctx, cancel := context.WithCancel(l.ctx)
		next := time.After(redial.Next())
		limit := time.AfterFunc(silence, cancel)
		_ = s.cfg.Connect(ctx, node, silence, func(conn io.ReadWriteCloser) error { // the exchange of links reports a failed peer
			limit.Stop()
			s.exchange(node, conn, l.queue, true)
			return nil
		})
		limit.Stop()
		cancel()
		for len(l.queue) > 0 {
			<-l.queue
		}
		select {
		case <-next:
		case <-l.redial:
		case <-l.ctx.Done():
		}
	}
}

// Serve answers a connection of a full member until that or Run ends.
func (s *Store) Serve(peer string, conn io.ReadWriteCloser) {
	s.exchange(peer, conn, make(chan frame, queueLength), false)
}

// exchange sends the queue and receives frames until the connection fails.
func (s *Store) exchange(peer string, conn io.ReadWriteCloser, queue chan frame, dialed bool) {
	var writer sync.WaitGroup
	defer writer.Wait()
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	limit := time.AfterFunc(silence, cancel)
	defer limit.Stop()
	write := func() {
		defer cancel()
		s.write(ctx, conn, queue)
	}
	if dialed {
		writer.Go(write)
	}
	r := bufio.NewReader(watchedReader{conn, limit})
	for first := true; ; first = false {
		f, _, err := readFrame(r)
		if err != nil || f.Group != s.cfg.Group {
			return
		}
		s.timing.take(peer, f, first)
		if first && !dialed {
			writer.Go(write)
			s.redial(peer)
		}
		if f.Answer != nil {
			offer(s.answers, f)
		}
		if f.ID != 0 || f.Call != nil {
			s.deliver(delivery{f, peer, queue})
		}
	}
}

func (s *Store) redial(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.conns[node]; l != nil {
		wait.TrySend(l.redial)
	}
}

// write sends the queue. It sends only the greeting at first, and when it has been idle.
func (s *Store) write(ctx context.Context, conn io.Writer, queue <-chan frame) {
	idle := time.NewTimer(0)
	defer idle.Stop()
	for {
		var f frame
		select {
		case f = <-queue:
		case <-idle.C:
		case <-ctx.Done():
			return
		}
		f.Group = s.cfg.Group
		f.news = s.timing.own()
		if g := s.greeting.Load(); g != nil {
			f.greeting = *g
		}
		if _, err := conn.Write(f.encode()); err != nil {
			return
		}
		idle.Reset(untilBeat())
	}
}

// untilBeat returns about keepAlive. All such waits end together, so that they need one wake-up.
func untilBeat() time.Duration {
	now := time.Now()
	return now.Add(keepAlive).Round(keepAlive).Sub(now)
}

// watchedReader restarts a timer with each read, so that a long frame causes no timeout.
type watchedReader struct {
	io.Reader
	limit *time.Timer
}

func (r watchedReader) Read(p []byte) (int, error) {
	r.limit.Reset(silence)
	return r.Reader.Read(p)
}
