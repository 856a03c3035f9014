package forward

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"mars/device"
	"mars/device/nbd"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
)

// Primary is the engine behind a WriterLock.
type Primary interface {
	device.Space
	// End returns a point that is not before any write whose Submit has returned.
	End() Point
	// History returns the ends of at most MaxHistory logs, from End back to a gap, and the epoch of the content.
	History() (ends []Point, epoch int64)
}

// errEnded: the request has to be repeated in another session, or on another route.
var errEnded = &deviceError{"the primary has ended the connection", syscall.ESHUTDOWN}

var errNotWriter = &deviceError{"the device is open for writing on another node; see marsadm status", syscall.EPERM}

var errNoGrant = &deviceError{"the device has not got the right to write in time; see marsadm status", syscall.EIO}

// returnTimeout is how long a write on the primary waits for an attachment to notice that its users have ended.
const returnTimeout = 10 * time.Second

// WriterLock keeps two nodes from writing to a device at once. It admits the requests of attachments on a primary, and
// lets one of them write. It is safe for concurrent use.
type WriterLock struct {
	node    string
	timeout time.Duration
	wake    func()
	use     atomic.Int32 // see noteUse

	mu       sync.Mutex
	changed  sync.Cond
	primary  Primary // nil: the writer lock is closed
	layout   volume.Layout
	rights   rights
	sessions map[string]*session  // by node
	greeted  map[string]time.Time // the last hello of each node since the writer lock was closed
	resumed  resumption           // since the writer lock was closed
	running  int                  // writes
	pauses   int
	rate     float64   // limit of writes in bytes/s; 0: none
	due      time.Time // when that rate allows the next write
}

// NewWriterLock returns a closed writer lock. A write waits at most for the timeout until its attachment gets the
// right. The writer lock calls wake when NextWriter may have a new result.
func NewWriterLock(node string, timeout time.Duration, wake func()) *WriterLock {
	g := &WriterLock{node: node, timeout: timeout, wake: wake, sessions: map[string]*session{}, greeted: map[string]time.Time{},
		rights: rights{outdated: true}}
	g.changed.L = &g.mu
	return g
}

// Open admits sessions.
func (g *WriterLock) Open(p Primary) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if l := p.Layout(); g.primary == nil || !l.Same(g.layout) {
		g.primary, g.layout = p, l
		g.endSessions()
	}
}

// Layout returns the layout with which the writer lock was opened, and whether it is still open.
func (g *WriterLock) Layout() (l volume.Layout, open bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.layout, g.primary != nil
}

// Close ends all sessions, so that none gets an error of an engine that stops. It does not affect a Route without a Client.
func (g *WriterLock) Close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.primary, g.resumed = nil, resumption{}
	clear(g.greeted)
	g.endSessions()
}

// Greeted returns when a node has last connected to this primary; zero if it has not.
func (g *WriterLock) Greeted(node string) time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.greeted[node]
}

// awaitsRight reports whether a write of a session has waited for the right for so long.
func (g *WriterLock) awaitsRight(s *session, age time.Duration) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return s.writing && time.Since(s.writingSince) >= age
}

// SetAttachments replaces the attachment requests, by node. unused says that the device of this node provably has no
// users that can write.
func (g *WriterLock) SetAttachments(orders map[string]schema.Attachment, unused bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.rights.orders, g.rights.unused = orders, unused
	for node, s := range g.sessions {
		if orders[node].ID != s.attachment {
			g.end(s)
		}
	}
	g.changed.Broadcast()
}

// SetWriter sets the attachment that the current log names. The caller has paused the writes, unless the writer lock is
// closed.
func (g *WriterLock) SetWriter(attachment uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.rights.outdated = g.rights.outdated && attachment != 0
	if g.rights.writer != attachment {
		g.rights.writer, g.rights.inherited = attachment, false
		g.endSessions()
	}
}

// Writer returns the attachment that may write; 0: the device of this node may.
func (g *WriterLock) Writer() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.rights.withPrimary() {
		return 0
	}
	return g.rights.writer
}

// Inherit passes the right of a closed attachment, if it has that, to the device of this node before a log says so.
func (g *WriterLock) Inherit(attachment uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.rights.inherited = g.rights.inherited || g.rights.writer == attachment
	g.rights.outdated = g.rights.outdated && !g.rights.inherited
	g.changed.Broadcast()
}

// NextWriter returns the attachment that the next log has to name; due is false if the writer stays.
func (g *WriterLock) NextWriter() (attachment uint64, due bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	var claims []claim
	for _, s := range g.sessions {
		claims = append(claims, s.claim)
	}
	attachment = g.rights.next(claims)
	return attachment, g.primary != nil && g.pauses == 0 && attachment != g.rights.writer
}

// Pause holds writes back until resume, which has to be called also after an error. It returns when no write runs.
func (g *WriterLock) Pause(ctx context.Context) (resume func(), err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pauses++
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.pauses--
		g.changed.Broadcast()
	}, g.awaitWrites(ctx)
}

// Throttle limits writes to a rate in bytes/s; 0 ends that.
func (g *WriterLock) Throttle(rate float64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.rate = rate
}

// awaitWrites waits until no write runs. mu is held.
func (g *WriterLock) awaitWrites(ctx context.Context) error {
	defer context.AfterFunc(ctx, g.broadcast)()
	for g.running > 0 && ctx.Err() == nil {
		g.changed.Wait()
	}
	return context.Cause(ctx)
}

func (g *WriterLock) broadcast() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.changed.Broadcast()
}

// admit replaces the session of a node. It returns when the previous one can write nothing any more.
// The welcome has the fields about the writer.
func (g *WriterLock) admit(s *session) (w welcome, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.primary == nil:
		return w, fmt.Errorf("%s does not serve the device", g.node)
	case s.attachment == 0 || g.rights.orders[s.node].ID != s.attachment:
		return w, fmt.Errorf("%s has no request to open the device on %s", g.node, s.node)
	}
	if previous := g.sessions[s.node]; previous != nil {
		g.end(previous)
	}
	s.Primary = g.primary
	g.sessions[s.node] = s
	g.greeted[s.node] = time.Now()
	g.wake()
	if g.rights.writer == s.attachment {
		err = g.awaitWrites(s.ctx)
	}
	w = welcome{Version: schema.ForwardingVersion, Writer: g.rights.writer, Resumed: g.resumed}
	w.AwaitsWriter = g.resumed.Opening != w.Writer && g.rights.any(func(o schema.Attachment) bool { return o.ID == w.Writer })
	return w, err
}

// resume notes that the primary has all answered writes of a session, if that is the writer.
func (g *WriterLock) resume(s *session, fromEpoch int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if s.ctx.Err() == nil && s.attachment == g.rights.writer {
		g.resumed = resumption{s.attachment, fromEpoch}
	}
}

// end ends a session. mu is held.
func (g *WriterLock) end(s *session) {
	s.cancel()
	if g.sessions[s.node] == s {
		delete(g.sessions, s.node)
	}
	g.changed.Broadcast()
}

func (g *WriterLock) endSessions() {
	for _, s := range g.sessions {
		g.end(s)
	}
	g.changed.Broadcast() // also for a write without a session
}

// submit passes the writes of a session to an engine. s is nil for a Route without a Client.
func (g *WriterLock) submit(s *session, to device.Space, ops []nbd.Op) error {
	if err := g.enter(s); err != nil {
		return err
	}
	err := to.Submit(ops)
	if delay := g.leave(s, ops); delay > 0 {
		time.Sleep(delay)
	}
	return err
}

// enter waits until a write may run, and counts it.
func (g *WriterLock) enter(s *session) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	for deadline := (time.Time{}); ; g.changed.Wait() {
		switch {
		case s != nil && s.ctx.Err() != nil:
			return errEnded
		case g.pauses > 0:
		case s == nil && g.rights.withPrimary(), s != nil && g.rights.mayWrite(s.claim):
			g.running++
			return nil
		case s == nil && deadline.IsZero() && g.rights.mayReturn():
			deadline = time.Now().Add(returnTimeout)
			defer time.AfterFunc(returnTimeout, g.broadcast).Stop()
		case s == nil && time.Now().Before(deadline) && g.rights.mayReturn():
		case s == nil:
			g.rights.outdated = true // so that later writes do not wait again
			g.noteUse()              // only a claim ends that state
			return errNotWriter
		case !g.rights.mayTake(s.claim):
			return errNotWriter
		case deadline.IsZero():
			s.writing = true
			s.writingSince = time.Now()
			deadline = s.writingSince.Add(g.timeout)
			defer time.AfterFunc(g.timeout, g.broadcast).Stop()
			g.wake()
		case !time.Now().Before(deadline):
			s.writing = false
			return errNoGrant
		}
	}
}

// maxDelay is the longest delay of one batch by Throttle.
const maxDelay = 250 * time.Millisecond

// leave ends a write, and returns how long Throttle delays its answer.
func (g *WriterLock) leave(s *session, ops []nbd.Op) (delay time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if s != nil && !s.local {
		g.noteForeignWrite()
	}
	g.running--
	if g.running == 0 {
		g.changed.Broadcast()
	}
	if g.rate == 0 {
		return 0
	}
	for i := range ops {
		delay += time.Duration(float64(len(ops[i].Data)) / g.rate * float64(time.Second))
	}
	delay = min(maxDelay, delay+max(0, time.Until(g.due)))
	g.due = time.Now().Add(delay)
	return delay
}
