package forward

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"mars/internal/format/volume"
	"mars/internal/sys/vfs"
)

// Config connects a Client with its node.
type Config struct {
	Attachment uint64
	ReadOnly   bool          // it never gets the right
	Again      bool          // an earlier marsd of this node has had the attachment
	WriterLock *WriterLock   // of this node
	Layout     volume.Layout // until a primary has answered
	FS         vfs.FS
	Path       string // of the memory
	// Connect calls use with a connection to the WriterLock of another node, and closes it when ctx ends.
	Connect func(ctx context.Context, node string, use func(io.ReadWriteCloser) error) error
	Timeout time.Duration // the deadline of a request; after so long without a primary, all fail until there is one
	Wake    func()        // State has changed
}

// State is the state of a Client.
type State struct {
	Primary    string // "": there is no connection
	Writes     bool   // it has the right to write
	Superseded bool   // it has lost that right for good
	Stale      bool
	Epoch      int64 // of the last primary
	HasEpoch   bool  // there was one
	Rebooted   bool  // the attachment began in an earlier boot
	Overdue    bool  // requests fail at once, because there is no primary
	Stalled    bool  // a request waits for long, or has failed at its deadline
	Refuses    bool  // a write has lacked the right
	Problem    error // why it is stale or stalled, or has no connection
}

// Client forwards the requests of one remote attachment to the current primary, and resends them after a failover. It
// is safe for concurrent use.
type Client struct {
	cfg   Config
	shape atomic.Pointer[shape]

	mu           sync.Mutex
	changed      sync.Cond
	writeHistory writeHistory
	file         *memoryFile
	target       string             // the node to connect to
	abort        context.CancelFunc // ends the connection, or the attempt
	link         *link              // nil: requests wait
	problem      error              // of the last attempt
	overdue      error              // there has been no connection for Timeout
	final        error              // the client is stale or closed
	timer        *time.Timer        // sets overdue
	calls        map[uint64]*call   // without an answer, by tag
	tags         uint64
	writes       int // among calls
	direct       int // running writes that bypass the connection
	health       health
}

// call is a request in a frame.
type call struct {
	frame
	since  time.Time           // of the request of a user
	covers uint64              // of a flush: the last write that was answered before it
	resent *keptWrite          // of a write that was answered before
	done   func([]byte, error) // gets the payload of the reply; it must neither block nor keep that
}

// NewClient returns a client whose requests wait until Steer names a primary.
func NewClient(cfg Config) (*Client, error) {
	file, m, err := openMemory(cfg.FS, cfg.Path, memory{attachment: cfg.Attachment, boot: bootOf(cfg.WriterLock.node), rebooted: cfg.Again})
	if err != nil {
		return nil, err
	}
	m.held = m.held || cfg.ReadOnly
	c := &Client{cfg: cfg, writeHistory: restore(m), file: file, abort: func() {}, calls: map[uint64]*call{}}
	c.changed.L = &c.mu
	c.shape.Store(&shape{welcome: welcome{MinBlock: 1}, layout: cfg.Layout})
	c.timer = time.AfterFunc(cfg.Timeout, c.giveUp)
	if m.stale {
		c.Revoke(errors.New("the device was stale when marsd ended"))
	}
	go c.run()
	return c, nil
}

// Steer names the node that is primary.
func (c *Client) Steer(primary string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.target != primary {
		c.target = primary
		c.abort()
		c.changed.Broadcast()
	}
}

// State returns the present state.
func (c *Client) State() State {
	c.mu.Lock()
	defer c.mu.Unlock()
	stall := c.stall()
	s := State{Stale: c.writeHistory.stale, Epoch: c.writeHistory.epoch, HasEpoch: c.writeHistory.primaryBoot != 0,
		Rebooted: c.writeHistory.rebooted, Overdue: c.overdue != nil, Stalled: stall != nil, Refuses: c.health.refused,
		Problem: cmp.Or(c.final, c.overdue, c.problem, stall)}
	if c.link != nil && c.final == nil {
		s.Primary = c.link.node
		s.Writes = c.shape.Load().Writer == c.cfg.Attachment
		s.Superseded = c.writeHistory.superseded
	}
	return s
}

// Flushed reports whether Close would lose no write. Unlike Drained, it starts no flush.
func (c *Client) Flushed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.calls) == 0 && len(c.writeHistory.kept) == 0
}

// Drained reports whether Close would lose no write. Otherwise it flushes them.
func (c *Client) Drained() bool {
	c.mu.Lock()
	idle, flushed := len(c.calls) == 0, len(c.writeHistory.kept) == 0
	c.mu.Unlock()
	if idle && !flushed {
		c.Sync(func(err error) {
			if err == nil {
				c.cfg.Wake()
			}
		})
	}
	return idle && flushed
}

// Revoke makes the device stale: all requests fail from now on.
func (c *Client) Revoke(why error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.makeStale(why)
}

// Close fails all requests with ESHUTDOWN. The memory stays for the next marsd. Close can be repeated.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.finish(errEnded)
}

// makeStale makes all requests fail from now on. mu is held.
func (c *Client) makeStale(why error) {
	if c.final == nil {
		c.writeHistory.stale = true
		why = errors.Join(why, c.file.store(c.writeHistory.summary()))
		c.finish(&deviceError{why.Error(), syscall.EIO})
	}
}

// finish ends the client. mu is held.
func (c *Client) finish(err error) {
	if c.final == nil {
		c.final, c.writeHistory.kept = err, nil
		c.timer.Stop()
		c.file.close()
		c.abort()
		c.failCalls(err)
	}
}

func (c *Client) giveUp() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.link == nil {
		c.overdue = &deviceError{fmt.Sprintf("no primary has answered for %v, so requests fail", c.cfg.Timeout), syscall.EIO}
		c.failCalls(c.overdue)
	}
}

// failCalls answers all requests with an error. mu is held.
func (c *Client) failCalls(err error) {
	for _, k := range c.takeCalls() {
		k.done(nil, err)
	}
	c.changed.Broadcast()
	c.cfg.Wake()
}

// takeCalls removes all calls, and returns those of the users in their order. mu is held.
func (c *Client) takeCalls() (list []*call) {
	for _, tag := range slices.Sorted(maps.Keys(c.calls)) {
		if k := c.calls[tag]; k.resent == nil {
			list = append(list, k)
		}
	}
	clear(c.calls)
	c.writes = 0
	return list
}

// post sends a call now, or when there is a connection. mu is held.
func (c *Client) post(k *call) {
	if err := cmp.Or(c.final, c.overdue); err != nil {
		k.done(nil, err)
		return
	}
	c.tags++
	k.tag = c.tags
	c.calls[k.tag] = k
	if k.kind == kindWrite {
		c.writes++
	}
	c.watch(k)
	if c.link != nil {
		c.link.enqueue(k.frame)
	}
}

// complete handles a reply.
func (c *Client) complete(f *frame) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	k, err := c.calls[f.tag], f.err()
	switch {
	case c.final != nil:
		return c.final
	case f.kind != kindReply, k == nil && f.tag != 0, k != nil && k.kind == kindRead && err == nil && int64(len(f.payload)) != k.len:
		return fmt.Errorf("%w: it answers no request", errMalformed)
	case k == nil:
		return c.remember(f.at)
	}
	delete(c.calls, f.tag)
	c.noteAnswer(k.kind, err)
	if k.kind == kindWrite {
		c.writes--
		c.changed.Broadcast()
	}
	switch {
	case err != nil && k.resent != nil:
		c.makeStale(fmt.Errorf("the primary lacks answered writes, and does not take them again: %w", err))
	case err != nil:
	case k.resent != nil:
		k.resent.at = f.at
		err = c.remember(f.at)
	case k.kind == kindWrite:
		c.writeHistory.keep(k.payload, f.at)
		err = c.remember(f.at)
	case k.kind == kindFlush:
		c.writeHistory.release(k.covers)
	}
	k.done(f.payload, err)
	return nil
}

// remember notes a point of the primary, and stores the write history. No write is answered before that. mu is held.
func (c *Client) remember(at Point) error {
	if c.final != nil {
		return c.final
	}
	c.writeHistory.see(at)
	return c.file.store(c.writeHistory.summary())
}
