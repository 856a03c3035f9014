// Package faultnet is a network that delays, throttles, cuts, loses and lies,
// on a seed. Network lives in memory and works inside testing/synctest; Wrap puts
// the same faults onto any net.Conn, and Forward a Network between real processes.
// Faults may change while connections are open. WAN is a long and fast line
// between real processes that counts round trips and bytes.
//
// # Guarantees
//
// Without faults, streams deliver every byte once and in order, and a Close is
// seen by the other side after the data. Deadlines work as in package net. The
// same seed and the same sequence of calls give the same flips and losses.
//
// # Non-guarantees
//
// Nothing about real TCP: no congestion control, no retransmission. A Network
// has at most Buffer bytes in flight in each direction of a stream, whatever Delay
// times Rate is.
package faultnet

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
	"time"
)

// Link is what happens to traffic in one direction. The zero Link is perfect.
type Link struct {
	// Delay, and a random part up to Jitter, before bytes arrive. Streams stay in
	// order, packets need not.
	Delay, Jitter time.Duration
	// Rate in bytes per second, 0 = unlimited.
	Rate int64
	// Hold keeps bytes back for as long as it is set, as TCP does behind a cut
	// cable; packets are lost and dials hang until their context ends.
	Hold bool
	// Silent takes bytes and never delivers them, not even later: a half-open link.
	// Dials succeed.
	Silent bool
	// Refuse makes dials fail at once. It does not touch open connections.
	Refuse bool
	// FlipEvery inverts one bit per so many bytes on average, 0 = never.
	FlipEvery int64
	// FlipAt inverts one bit of the byte with this number (from 1) of each stream.
	FlipAt int64
	// ResetAfter breaks a stream, both ways, when so many bytes of it have been
	// sent in this direction, 0 = never.
	ResetAfter int64
	// BreakEvery breaks each stream after a random number of bytes, on average so
	// many, 0 = never.
	BreakEvery int64
	// Ends makes streams that break end as if they had been closed: EOF in the middle
	// of what was sent, instead of a reset.
	Ends bool
	// Duplicate is the probability that a packet arrives twice.
	Duplicate float64
	// Loss is the probability that a packet vanishes, and that a dial fails.
	Loss float64
}

// errReset is what both sides of a broken stream see.
func errReset(op string) error {
	return &net.OpError{Op: op, Net: "faultnet", Err: syscall.ECONNRESET}
}

// dice is a random source that many streams share.
type dice struct {
	mu  sync.Mutex
	rng *rand.Rand
}

func newDice(seed uint64) *dice {
	return &dice{rng: rand.New(rand.NewPCG(seed, 0x6d617273))}
}

func (d *dice) float() float64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rng.Float64()
}

func (d *dice) upTo(n int64) int64 {
	if n <= 0 {
		return 0
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rng.Int64N(n)
}

// path counts the bytes of one direction of a stream and damages them.
type path struct {
	dice *dice
	sent int64
	// nextFlip is the number (from 1) of the byte that FlipEvery hits next.
	nextFlip int64
	// nextBreak is the number of the byte that is the last one (BreakEvery).
	nextBreak int64
	own       rateLimit
	shared    *rateLimit // with other streams; nil: own
}

// rateLimit is what Rate limits.
type rateLimit struct {
	mu   sync.Mutex
	free time.Time // when it has sent what it was given
}

// send is when n more bytes have been sent.
func (ln *rateLimit) send(n int, rate int64) time.Time {
	ln.mu.Lock()
	defer ln.mu.Unlock()
	if now := time.Now(); ln.free.Before(now) {
		ln.free = now
	}
	if rate > 0 {
		ln.free = ln.free.Add(time.Duration(float64(n) / float64(rate) * float64(time.Second)))
	}
	return ln.free
}

// backlog is how long it takes to send what it was given.
func (ln *rateLimit) backlog() time.Duration {
	ln.mu.Lock()
	defer ln.mu.Unlock()
	return max(0, time.Until(ln.free))
}

// pass damages p in place, and says how much of it is still sent before the
// stream breaks.
func (pa *path) pass(p []byte, l Link) (n int, broken bool) {
	n = len(p)
	last := l.ResetAfter
	if l.BreakEvery > 0 {
		if pa.nextBreak <= pa.sent {
			pa.nextBreak = pa.sent + 1 + pa.dice.upTo(2*l.BreakEvery)
		}
		if last == 0 || pa.nextBreak < last {
			last = pa.nextBreak
		}
	}
	if last > 0 && pa.sent+int64(n) >= last {
		n, broken = int(max(last-pa.sent, 0)), true
	}
	flip := func(at int64) bool {
		i := at - pa.sent - 1
		if i < 0 || i >= int64(n) {
			return false
		}
		p[i] ^= 1 << pa.dice.upTo(8)
		return true
	}
	flip(l.FlipAt)
	if l.FlipEvery > 0 && pa.nextFlip <= pa.sent {
		pa.nextFlip = pa.sent + 1 + pa.dice.upTo(2*l.FlipEvery)
	}
	for l.FlipEvery > 0 && flip(pa.nextFlip) {
		pa.nextFlip += 1 + pa.dice.upTo(2*l.FlipEvery)
	}
	pa.sent += int64(n)
	return n, broken
}

// due is when n bytes that are sent now arrive.
func (pa *path) due(n int, l Link) time.Time {
	ln := pa.shared
	if ln == nil {
		ln = &pa.own
	}
	return ln.send(n, l.Rate).Add(l.Delay + time.Duration(pa.dice.upTo(int64(l.Jitter))))
}

// Faults are the two directions of a wrapped connection. They may be changed at
// any time.
type Faults struct {
	dice *dice

	mu            sync.Mutex
	read, write   Link
	changed       chan struct{}
	readP, writeP path
}

// NewFaults returns perfect links.
func NewFaults(seed uint64) *Faults {
	d := newDice(seed)
	return &Faults{dice: d, changed: make(chan struct{}), readP: path{dice: d}, writeP: path{dice: d}}
}

// SetRead sets the faults of what the wrapped side reads.
func (f *Faults) SetRead(l Link) { f.set(func() { f.read = l }) }

// SetWrite sets the faults of what it writes.
func (f *Faults) SetWrite(l Link) { f.set(func() { f.write = l }) }

func (f *Faults) set(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
	close(f.changed)
	f.changed = make(chan struct{})
}

// Wrap puts faults onto a connection. Delay and Rate hold up the caller.
func (f *Faults) Wrap(c net.Conn) net.Conn {
	ctx, cancel := context.WithCancel(context.Background())
	return &wrapped{Conn: c, f: f, ctx: ctx, cancel: cancel}
}

type wrapped struct {
	net.Conn
	f      *Faults
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
}

func (w *wrapped) Close() error {
	w.cancel()
	return w.Conn.Close()
}

// link waits while a direction is held and returns its faults.
func (w *wrapped) link(l *Link) (Link, error) {
	for {
		w.f.mu.Lock()
		now, changed := *l, w.f.changed
		w.f.mu.Unlock()
		if !now.Hold {
			return now, nil
		}
		select {
		case <-changed:
		case <-w.ctx.Done():
			return Link{}, net.ErrClosed
		}
	}
}

func (w *wrapped) Read(p []byte) (int, error) {
	for {
		n, err := w.Conn.Read(p)
		l, lerr := w.link(&w.f.read)
		if lerr != nil {
			return 0, lerr
		}
		if l.Silent && err == nil {
			continue
		}
		w.f.mu.Lock()
		n, broken := w.f.readP.pass(p[:n], l)
		due := w.f.readP.due(n, l)
		w.f.mu.Unlock()
		w.until(due)
		if broken {
			w.Close()
			err = errReset("read")
			if l.Ends {
				err = io.EOF
			}
		}
		return n, err
	}
}

func (w *wrapped) Write(p []byte) (int, error) {
	l, err := w.link(&w.f.write)
	if err != nil {
		return 0, err
	}
	q := append([]byte(nil), p...)
	w.f.mu.Lock()
	n, broken := w.f.writeP.pass(q, l)
	due := w.f.writeP.due(n, l)
	w.f.mu.Unlock()
	w.until(due)
	if !l.Silent {
		if m, err := w.Conn.Write(q[:n]); err != nil {
			return m, err
		}
	}
	if broken {
		w.Close()
		return n, errReset("write")
	}
	return len(p), nil
}

func (w *wrapped) until(t time.Time) {
	d := time.Until(t)
	if d <= 0 {
		return
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-w.ctx.Done():
	}
}
