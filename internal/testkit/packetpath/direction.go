package packetpath

import (
	"cmp"
	"math/rand/v2"
	"sync"
	"time"
)

const (
	defaultQueue = 100 * time.Millisecond
	// maxBurst is the time of the line whose segments may arrive as one packet. Large packets keep a fast line cheap.
	maxBurst = 2 * time.Millisecond
	// maxUnderWay is the most packets in one direction.
	maxUnderWay = 1 << 15
)

// direction is the queue and the wire from one site to another.
type direction struct {
	underWay chan delivery

	mu          sync.Mutex
	shape       Shape
	stalled     bool
	blocksCalls bool
	busyUntil   time.Time // when the queue will be empty, or the bucket of the policer full
	counts      Counts
}

type delivery struct {
	due    time.Time
	to     *Host
	packet []byte
}

func newDirection() *direction { return &direction{underWay: make(chan delivery, maxUnderWay)} }

func (d *direction) change(f func(*direction)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f(d)
}

// send queues the segments of a packet that are not dropped.
func (d *direction) send(p packet, to *Host) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stalled || (d.blocksCalls && p.beginsConnection()) {
		return
	}
	if p.beginsConnection() {
		d.counts.Connections++
	}
	now := time.Now()
	if d.busyUntil.Before(now) {
		d.busyUntil = now
	}
	for next := 0; next < p.segments(); {
		first := next
		burstEnd := d.busyUntil.Add(maxBurst)
		dropped := false
		for next < p.segments() && d.busyUntil.Before(burstEnd) {
			dropped = !d.enqueue(p.wireSize(next), now)
			if dropped {
				break
			}
			next++
		}
		if next > first {
			d.launch(p.cut(first, next), to, now)
		}
		if dropped {
			next++
		}
	}
}

// enqueue takes the time of the line for a segment. It returns false if the segment is dropped.
func (d *direction) enqueue(size int, now time.Time) bool {
	wait := d.busyUntil.Sub(now)
	switch {
	case rand.Float64() < d.shape.Loss:
		d.counts.Lost++
		return false
	case wait > cmp.Or(d.shape.Burst, d.shape.Queue, defaultQueue):
		d.counts.Overflows++
		return false
	}
	if d.shape.Rate > 0 {
		d.busyUntil = d.busyUntil.Add(time.Duration(size) * time.Second / time.Duration(d.shape.Rate))
	}
	d.counts.Bytes += int64(size)
	d.counts.Packets++
	if d.shape.Burst == 0 {
		d.counts.LongestWait = max(d.counts.LongestWait, wait)
	}
	return true
}

// launch lets a packet arrive half a round trip after it has left the queue, or passed the policer.
func (d *direction) launch(packet []byte, to *Host, now time.Time) {
	leaves := d.busyUntil
	if d.shape.Burst > 0 {
		leaves = now
	}
	select {
	case d.underWay <- delivery{leaves.Add(d.shape.RoundTrip / 2), to, packet}:
	default:
		d.counts.Overflows++
	}
}

// deliver hands each packet to its host when it is due.
func (d *direction) deliver(closed <-chan struct{}) {
	for {
		select {
		case <-closed:
			return
		case next := <-d.underWay:
			if wait := time.Until(next.due); wait > 0 {
				time.Sleep(max(wait, time.Millisecond))
			}
			next.to.receive(next.packet)
		}
	}
}
