package disk

import (
	"sync"
	"sync/atomic"
	"time"
)

// A miss of the page cache starts the read. A fast disk completes that in about the time that the switch to another
// goroutine and back takes. So a reader that is alone first polls the page cache.
const (
	pollTime    = 100 * time.Microsecond
	maxPolls    = 1000     // the clock of a simulation does not advance
	maxPollRead = 32 << 10 // bytes
	maxPollSkip = 255      // reads
)

// poller polls less and less often while that fails, so that a slow disk costs next to no processor time.
type poller struct {
	left atomic.Int32 // reads before it polls again

	mu   sync.Mutex
	skip int32 // reads without polling after the next failure
}

// pause notes that reads are concurrent. Polling would take the processor from the others.
func (p *poller) pause() { p.left.Store(maxPollSkip) }

// await calls done until done returns true, for at most pollTime. During a pause it returns at once.
func (p *poller) await(done func() bool) {
	if p.left.Load() > 0 {
		p.left.Add(-1)
		return
	}
	if !p.mu.TryLock() {
		p.pause()
		return
	}
	defer p.mu.Unlock()
	for i, begin := 0, time.Now(); i < maxPolls && time.Since(begin) < pollTime; i++ {
		if done() {
			p.skip = 0
			return
		}
	}
	p.left.Add(p.skip)
	p.skip = min(2*p.skip+1, maxPollSkip)
}

// readSoon reads from the page cache, and polls briefly for a fast disk to fill it.
func (d *backing) readSoon(p []byte, off int64) int {
	n := d.readCached(p, off)
	if n < len(p) && len(p) <= maxPollRead && d.fd >= 0 && !d.noWait.Load() {
		d.poller.await(func() bool {
			n += d.readCached(p[n:], off+int64(n))
			return n == len(p)
		})
	}
	return n
}
