package forward

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"syscall"
	"time"
)

// A connection can be up and still fail to carry large frames. So each request has an age, which continues across
// connections.

const (
	ageInterval = time.Second      // between two checks of the ages
	slowAge     = 10 * time.Second // from this age on a request is reported; at most half of the deadline
)

// health tells whether a Client does what its users ask.
type health struct {
	watching    bool  // checkAges will run
	slow        error // a request is older than slowAge
	expired     error // a request has failed at its deadline ...
	expiredKind kind  // ... and none of its kind has succeeded since
	refused     bool
}

// watch starts the age of a call, unless that is repeated. mu is held.
func (c *Client) watch(k *call) {
	if k.since.IsZero() {
		k.since = time.Now()
	}
	if !c.health.watching {
		c.health.watching = true
		time.AfterFunc(ageInterval, c.checkAges)
	}
}

// checkAges reports old requests, and fails those that have reached their deadline. Requests to the engine of this node
// wait like those of any primary.
func (c *Client) checkAges() {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := &c.health
	slow := min(slowAge, c.cfg.Timeout/2)
	wasSlow := h.slow != nil
	h.slow = nil
	for _, tag := range slices.Sorted(maps.Keys(c.calls)) {
		switch k := c.calls[tag]; {
		case k.resent != nil, c.link != nil && c.link.local != nil:
		case time.Since(k.since) >= c.cfg.Timeout:
			c.expire(k)
		case time.Since(k.since) >= slow:
			h.slow = fmt.Errorf("a request has waited for more than %v", slow)
		}
	}
	if wasSlow != (h.slow != nil) {
		c.cfg.Wake()
	}
	h.watching = len(c.calls) > 0
	if h.watching {
		time.AfterFunc(ageInterval, c.checkAges)
	}
}

// expire fails a call, and ends the connection on which it may be stuck. mu is held.
func (c *Client) expire(k *call) {
	delete(c.calls, k.tag)
	if k.kind == kindWrite {
		c.writes--
		c.changed.Broadcast()
	}
	c.health.expired = &deviceError{fmt.Sprintf("a request has failed after %v without an answer", c.cfg.Timeout), syscall.EIO}
	c.health.expiredKind = k.kind
	c.abort()
	k.done(nil, c.health.expired)
}

// stall returns why the requests do not advance; nil if they do. mu is held.
func (c *Client) stall() error {
	if l := c.link; l != nil && l.local != nil && c.cfg.WriterLock.awaitsRight(l.local, slowAge) {
		return errors.New("a write waits for the right to write")
	}
	return cmp.Or(c.health.expired, c.health.slow)
}

// noteAnswer updates the health after a request. mu is held.
func (c *Client) noteAnswer(of kind, err error) {
	if err == nil && (of == c.health.expiredKind || c.health.expiredKind == kindExtents) {
		c.health.expired = nil
	}
	if of == kindWrite {
		c.health.refused = errors.Is(err, syscall.EPERM)
	}
}

// ForgetFailures clears the failed requests from the state, because their users have ended.
func (c *Client) ForgetFailures() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.health.expired, c.health.refused = nil, false
}
