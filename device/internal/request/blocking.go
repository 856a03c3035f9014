package request

import "mars/internal/sys/wait"

// A read that waits for a disk holds a thread, and a Go program ends when it gets no further one. So such reads are
// limited for the whole process. Each device has slots of its own, so that stalled disks do not stop the other devices.
const (
	ownReadSlots    = 4
	sharedReadSlots = 1024
)

var sharedReads = make(chan struct{}, sharedReadSlots)

// ReadSlot is the right to make one call of the backend that can wait for the disk.
type ReadSlot struct{ pool chan struct{} }

// TakeReadSlot waits for a free slot. The waiting goroutine holds no thread.
func (d *Device) TakeReadSlot() ReadSlot {
	if wait.TrySend(d.ownReads) {
		return ReadSlot{d.ownReads}
	}
	select {
	case d.ownReads <- struct{}{}:
		return ReadSlot{d.ownReads}
	case sharedReads <- struct{}{}:
		return ReadSlot{sharedReads}
	}
}

// Free returns the slot.
func (s ReadSlot) Free() { <-s.pool }

// ReadAt waits for a slot, and reads from the backend.
func (d *Device) ReadAt(p []byte, off int64) error {
	defer d.TakeReadSlot().Free()
	return d.backend.ReadAt(p, off)
}

// inlineSyncPolicy decides whether the goroutine of a Queue itself waits for the disk when a batch needs a sync. That
// saves two switches of goroutine and thread for each sync, but delays the requests that the client sends meanwhile. So
// it is allowed only if the client has one request in flight, or sends only requests that wait for the same disk
// anyway.
type inlineSyncPolicy struct {
	singleStreak, syncStreak int // consecutive batches with one request in flight; with nothing but syncs
	allowed                  bool
}

// minStreak is the number of consecutive batches after which a client is expected to go on in the same way.
const minStreak = 8

func (p *inlineSyncPolicy) observe(requests, syncs, inFlight int) {
	p.singleStreak++
	p.syncStreak++
	if requests+inFlight > 1 {
		p.singleStreak = 0
	}
	if syncs < requests {
		p.syncStreak = 0
	}
	p.allowed = inFlight == 0 && (p.singleRequest() || p.syncStreak > minStreak)
}

// singleRequest reports whether the client has long had one request in flight, so that no other request waits for it.
func (p *inlineSyncPolicy) singleRequest() bool { return p.singleStreak > minStreak }
