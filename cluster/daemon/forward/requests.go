package forward

import (
	"slices"
	"time"

	"mars/device/nbd"
	"mars/internal/format/volume"
)

// This file makes a Client a device.Space.

// local returns the session on this node if a request can use it without overtaking a write; else nil. mu is held.
func (c *Client) local() *session {
	l := c.link
	linkedHere := l != nil && l.local != nil && l.local.ctx.Err() == nil
	if linkedHere && c.writes == 0 && c.final == nil {
		return l.local
	}
	return nil
}

// here takes mu, and returns the session on this node if a request can use it.
func (c *Client) here() *session {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.local()
}

// ask sends a request and waits for its reply. current is nbd.Op.Current. use, if not nil, gets the payload.
func (c *Client) ask(f frame, current func() error, use func([]byte) error) error {
	result := make(chan error, 1)
	k := &call{frame: f, done: func(p []byte, err error) {
		if err == nil && use != nil {
			err = use(p)
		}
		result <- err
	}}
	c.mu.Lock()
	if current != nil { // the order of the writes is fixed here
		if err := current(); err != nil {
			c.mu.Unlock()
			return err
		}
	}
	k.covers = c.writeHistory.answered
	c.post(k)
	c.mu.Unlock()
	return <-result
}

// Submit executes ops in their order.
func (c *Client) Submit(ops []nbd.Op) error {
	if err := c.submitHere(ops); err != errEnded {
		return err
	}
	for payload := range encodeOps(ops) {
		if err := c.makeRoom(); err != nil {
			return err
		}
		if err := c.ask(frame{kind: kindWrite, payload: payload}, ops[0].Current, nil); err != nil {
			return err
		}
	}
	return nil
}

// submitHere writes to the engine of this node, or returns errEnded. It keeps no copy, so each later primary has to
// have the write.
func (c *Client) submitHere(ops []nbd.Op) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.link != nil && c.link.local != nil && c.writes > 0 {
		c.changed.Wait()
	}
	s := c.local()
	if s == nil {
		return errEnded
	}
	c.direct++
	c.mu.Unlock()
	at, err := s.write(ops)
	c.mu.Lock()
	c.direct--
	c.noteAnswer(kindWrite, err)
	c.changed.Broadcast()
	if err != nil {
		return err
	}
	c.writeHistory.release(c.writeHistory.answered)
	c.writeHistory.need(at)
	return c.remember(at)
}

// makeRoom flushes if the kept writes have reached their limit.
func (c *Client) makeRoom() error {
	c.mu.Lock()
	full := c.writeHistory.keptBytes >= maxKept
	c.mu.Unlock()
	if !full {
		return nil
	}
	return c.ask(frame{kind: kindFlush}, nil, nil)
}

// Sync calls done when all answered writes are durable.
func (c *Client) Sync(done func(error)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.post(&call{frame: frame{kind: kindFlush}, covers: c.writeHistory.answered, done: func(_ []byte, err error) { go done(err) }})
}

// SyncNow is done only on the primary.
func (c *Client) SyncNow() (done bool, err error) {
	return c.tryHere((*session).SyncNow)
}

// TryReadAt is done only on the primary.
func (c *Client) TryReadAt(p []byte, off int64) (done bool, err error) {
	return c.tryHere(func(s *session) (bool, error) { return s.TryReadAt(p, off) })
}

func (c *Client) tryHere(try func(*session) (bool, error)) (done bool, err error) {
	if s := c.here(); s != nil {
		if done, err = try(s); s.outcome(err) != errEnded {
			return done, err
		}
	}
	return false, nil
}

// ReadAt fills p from the primary.
func (c *Client) ReadAt(p []byte, off int64) error {
	if done, err := c.tryHere(func(s *session) (bool, error) { return true, s.ReadAt(p, off) }); done {
		return err
	}
	for part := range slices.Chunk(p, maxData) {
		fill := func(data []byte) error { copy(part, data); return nil }
		if err := c.ask(frame{kind: kindRead, off: off, len: int64(len(part))}, nil, fill); err != nil {
			return err
		}
		off += maxData
	}
	return nil
}

// Extents appends the extents that the primary has from off on.
func (c *Client) Extents(dst []nbd.Extent, off, end int64, limit int) ([]nbd.Extent, error) {
	err := c.ask(frame{kind: kindExtents, off: off, len: end - off}, nil, func(p []byte) (err error) {
		dst, err = decodeExtents(dst, p, end-off, limit)
		return err
	})
	return dst, err
}

// Prefetch has an effect only on the primary.
func (c *Client) Prefetch(off, length int64) error {
	_, err := c.tryHere(func(s *session) (bool, error) { return true, s.Prefetch(off, length) })
	return err
}

// HoldBack applies the throttle of this node. Another primary delays its replies itself.
func (c *Client) HoldBack(op *nbd.Op) time.Duration {
	if s := c.here(); s != nil {
		return s.HoldBack(op)
	}
	return 0
}

// Layout returns the layout of the last primary.
func (c *Client) Layout() volume.Layout { return c.shape.Load().layout }

// Size returns the end of Layout.
func (c *Client) Size() int64 { return c.Layout().Size() }

// Trims reports whether the last primary offers TRIM for a volume.
func (c *Client) Trims(name string) bool { return !slices.Contains(c.shape.Load().NoTrim, name) }

// MinBlock returns the smallest request of the last primary.
func (c *Client) MinBlock() uint32 { return c.shape.Load().MinBlock }

// FastZeroes reports whether the last primary logs zeroes as a range.
func (c *Client) FastZeroes() bool { return c.shape.Load().FastZeroes }
