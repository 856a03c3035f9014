package sim

import (
	"sync"
	"time"
)

// clock is the wall clock of a machine: the fake time of the bubble with an offset and a rate.
type clock struct {
	mu   sync.Mutex
	base time.Time // its reading at the time at
	at   time.Time
	rate float64
}

func newClock(off time.Duration) *clock {
	return &clock{base: time.Now().Add(off), at: time.Now(), rate: 1}
}

func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.read()
}

func (c *clock) read() time.Time {
	return c.base.Add(time.Duration(float64(time.Since(c.at)) * c.rate))
}

// jump changes the clock by d.
func (c *clock) jump(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.base, c.at = c.read().Add(d), time.Now()
}

// run changes the rate of the clock.
func (c *clock) run(rate float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.base, c.at, c.rate = c.read(), time.Now(), rate
}
