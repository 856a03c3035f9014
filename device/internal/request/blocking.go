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

// ReadAt is Backend.ReadAt in a slot.
func (d *Device) ReadAt(p []byte, off int64) error {
	defer d.TakeReadSlot().Free()
	return d.backend.ReadAt(p, off)
}
