package nbd

import (
	"sync"
	"sync/atomic"
	"time"
)

// budget limits the memory that a group of clients holds together: payloads of writes that have not arrived completely,
// and replies that the client has not read yet. A client that needs more waits; meanwhile the server disconnects
// clients that have stalled. A nil budget has no limit.
type budget struct {
	parent     *budget // the budget that this one is a part of, or nil
	guaranteed int64   // bytes that this part can use even if the parent is used up

	max          int64 // maximum of data; not used in a part
	data         atomic.Int64
	buffers      atomic.Int64 // bytes of receive buffers; each connection has one
	stallTimeout time.Duration

	waiting   atomic.Int32
	mu        sync.Mutex
	freed     chan struct{}        // closed and replaced when memory was released while a client waited
	stalled   map[*conn]stallState // clients that have stalled since memory became short
	checkedAt time.Time            // last update of stalled
}

// stallState is the progress of a stalled client and when it was last seen to advance.
type stallState struct {
	progress int64
	since    time.Time
}

func newBudget(cfg Config) *budget {
	return &budget{max: cfg.MaxMemory / 2, stallTimeout: cfg.StallTimeout, freed: make(chan struct{}), stalled: make(map[*conn]stallState)}
}

// socketShare is what the clients of one unix socket can hold even if other sockets have used up the budget, in bytes:
// a stalled client must not stop the virtual machine on another device.
const socketShare = 8 << 20

// socketBudget returns a budget for the clients of one socket. What they hold counts in b, too.
func (b *budget) socketBudget() *budget { return &budget{parent: b, guaranteed: socketShare} }

func (b *budget) root() *budget {
	if b != nil && b.parent != nil {
		return b.parent
	}
	return b
}

// add counts n more bytes, or -n fewer, without waiting.
func (b *budget) add(n int64) {
	if b == nil || n == 0 {
		return
	}
	b.data.Add(n)
	if b.parent != nil {
		b.parent.add(n)
		return
	}
	if n > 0 || b.waiting.Load() == 0 {
		return
	}
	b.mu.Lock()
	close(b.freed)
	b.freed = make(chan struct{})
	b.mu.Unlock()
}

// tryAcquire counts n bytes if the limit allows it. A budget with nothing in use admits a request of any size.
func (b *budget) tryAcquire(n int64) bool {
	if b != nil && b.parent != nil {
		if b.data.Load()+n <= b.guaranteed {
			b.add(n)
			return true
		}
		ok := b.parent.tryAcquire(n)
		if ok {
			b.data.Add(n)
		}
		return ok
	}
	for b != nil {
		used := b.data.Load()
		if used > 0 && used+n > b.max {
			return false
		}
		if b.data.CompareAndSwap(used, used+n) {
			return true
		}
	}
	return true
}

// acquire waits until there is room for n bytes, and counts them. It fails when the connection is told to stop.
func (b *budget) acquire(c *conn, n int64) error {
	if b.tryAcquire(n) {
		return nil
	}
	all := b.root()
	all.waiting.Add(1)
	defer all.waiting.Add(-1)
	look := time.NewTicker(max(all.stallTimeout/8, time.Millisecond))
	defer look.Stop()
	for {
		all.mu.Lock()
		freed := all.freed
		all.mu.Unlock()
		if b.tryAcquire(n) {
			return nil
		}
		select {
		case <-freed:
		case <-c.stopped:
			return errStopped
		case <-look.C:
			c.srv.dropStalled(all)
		}
	}
}

// dropStalled disconnects clients that hold memory and have made no progress for StallTimeout.
func (s *Server) dropStalled(b *budget) {
	s.mu.Lock()
	var conns []*conn
	for c := range s.conns {
		if c.listener.budget.root() == b {
			conns = append(conns, c)
		}
	}
	s.mu.Unlock()
	stalled := make(map[*conn]int64)
	for _, c := range conns {
		if progress, stalls := c.awaitsClient(); stalls {
			stalled[c] = progress
		}
	}
	for _, c := range b.overdue(stalled, time.Now()) {
		s.quiet.Warn("memory", "nbd: memory for clients is short, disconnecting a stalled client",
			keyPeer, c.peer, keyHint, "raise --nbd-client-memory")
		c.cut()
	}
}

// overdue updates b.stalled from the clients that are stalled now, and returns those without any progress for
// stallTimeout.
func (b *budget) overdue(now map[*conn]int64, at time.Time) (list []*conn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if at.Sub(b.checkedAt) > b.stallTimeout {
		clear(b.stalled) // left from an earlier shortage
	}
	b.checkedAt = at
	for c := range b.stalled {
		if _, still := now[c]; !still {
			delete(b.stalled, c)
		}
	}
	for c, progress := range now {
		o, known := b.stalled[c]
		if !known || o.progress != progress {
			b.stalled[c] = stallState{progress, at}
		} else if at.Sub(o.since) >= b.stallTimeout {
			list = append(list, c)
		}
	}
	return list
}

// awaitsClient reports whether the server waits for the client to send the rest of a large write or to read replies,
// and how much it has moved so far. progress is only compared with earlier values.
func (c *conn) awaitsClient() (progress int64, stalls bool) {
	c.stopMu.Lock()
	out := c.out
	c.stopMu.Unlock()
	if out == nil {
		return 0, false
	}
	sent, sending := out.sending()
	return sent + c.receivedLarge.Load(), sending || c.receivingLarge.Load()
}

// smallReceiveBuffer is the receive buffer of a connection while others use half of the memory for such buffers, in
// bytes. Batches are smaller then.
const smallReceiveBuffer = 64 << 10

// receiveBuffer returns the memory for receiver.buf.
func (s *Server) receiveBuffer(b *budget) []byte {
	size := s.cfg.ReceiveBuffer
	b = b.root()
	if b != nil {
		if b.buffers.Load()+int64(size) > b.max/2 {
			size = min(size, smallReceiveBuffer)
		}
		b.buffers.Add(int64(size))
	}
	if size < s.cfg.ReceiveBuffer {
		return make([]byte, size)
	}
	if p, ok := s.receiveBuffers.Get().(*[]byte); ok {
		return *p
	}
	return make([]byte, size)
}

func (s *Server) releaseReceiveBuffer(b *budget, p []byte) {
	b = b.root()
	if b != nil {
		b.buffers.Add(-int64(len(p)))
	}
	if len(p) == s.cfg.ReceiveBuffer {
		s.receiveBuffers.Put(&p)
	}
}
