package symlinktree

import (
	"fmt"
	"math"
	"sync"
	"time"
)

// stampOf converts an mtime. Times before 1970 become the first nanosecond and those after 2262 the last, so that all
// stamps can be compared.
func stampOf(t time.Time) Stamp {
	switch sec := t.Unix(); {
	case sec < 0:
		return 1
	case sec >= math.MaxInt64/1_000_000_000:
		return math.MaxInt64
	}
	return max(1, Stamp(t.UnixNano()))
}

// MaxFuture is how far a stamp may be ahead of the real clock. Otherwise one machine with a wrong clock would move the
// time of the whole cluster ahead for ever.
const MaxFuture = 30 * 24 * time.Hour

// Clock is the Lamport clock of a node. All trees and goroutines of the node share it.
type Clock struct {
	real func() time.Time

	mu    sync.Mutex
	last  Stamp // newest stamp that was given out or observed
	floor Stamp // lower bound of the real time, see setFloor
}

// NewClock returns a Lamport clock on top of a real one (time.Now).
func NewClock(real func() time.Time) *Clock { return &Clock{real: real} }

// Now returns a stamp that is newer than all that this clock has given out or observed, and not older than the real
// time.
func (c *Clock) Now() Stamp {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = max(stampOf(c.real()), c.last+1)
	return c.last
}

// Observe makes all later stamps newer than s. A stamp that would set this clock more than MaxFuture
// ahead of the real one is refused with errFuture and changes nothing.
func (c *Clock) Observe(s Stamp) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if limit := c.limit(); s > limit {
		return fmt.Errorf("%w: %v is more than %d days ahead of the clock of this node; check the clocks",
			errFuture, s, int(MaxFuture/(24*time.Hour)))
	}
	c.last = max(c.last, s)
	return nil
}

// Limit returns the newest stamp that Observe accepts now.
func (c *Clock) Limit() Stamp {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.limit()
}

// limit is at least the newest stamp given out or observed, because accepting that again changes nothing.
func (c *Clock) limit() Stamp { return max(c.last, c.window()) }

func (c *Clock) window() Stamp {
	now := max(stampOf(c.real()), c.floor)
	if now > math.MaxInt64-Stamp(MaxFuture) {
		return math.MaxInt64 - 1
	}
	return now + Stamp(MaxFuture)
}

// ahead reports whether the real clock was set back so far that other nodes refuse the stamps of this clock. window is
// the newest stamp that they accept.
func (c *Clock) ahead() (window Stamp, yes bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	window = c.window()
	return window, c.last > window
}

// setBack sets a clock that is ahead back to s.
func (c *Clock) setBack(s Stamp) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = s
}

// setFloor records that the real clock is behind s, for example because the machine started without its clock battery.
// Observe then accepts stamps up to MaxFuture after s.
func (c *Clock) setFloor(s Stamp) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.floor = max(c.floor, s)
}

// observe makes later stamps newer than s. A stamp that is too far in the future is ignored.
func (c *Clock) observe(s Stamp) { _ = c.Observe(s) }

func (c *Clock) inFarFuture(s Stamp) bool { return s > c.Limit() }

// stampAfter returns a stamp that is newer than those on the disk and in memory. It ignores a stamp from the far
// future, which is to be replaced.
func (c *Clock) stampAfter(d diskEntry, known Entry) Stamp {
	for _, s := range []Stamp{d.stamp, known.Stamp} {
		// Observe returns an error only for such a stamp.
		_ = c.Observe(s)
	}
	return c.Now()
}
