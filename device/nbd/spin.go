package nbd

import (
	"runtime"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A client with one request in flight sends the next one a few microseconds after the reply. Polling the socket that
// long is faster than letting the thread sleep, which costs about as much as the whole request.
const (
	spinTime   = 30 * time.Microsecond
	quickWait  = 2 * spinTime // limit for a receive that slept; waking up takes part of that time
	spinAfter  = 8            // consecutive quick waits after which polling starts
	spinMisses = 4            // failed polls in a row that it tolerates
)

// spinners is the number of connections that poll now.
var spinners atomic.Int32

// maxSpinners leaves half of the processors to the clients.
var maxSpinners = int32(runtime.NumCPU() / 2)

// spinner decides when a connection polls for its next request instead of sleeping. The zero value has seen no request.
type spinner struct {
	quick int // quick waits in a row, up to spinAfter; while polling also the failed polls that it still tolerates
}

// receive polls the socket for spinTime. ok is false if the caller has to sleep in a receive. At most limit connections
// poll at the same time.
func (s *spinner) receive(fd int, p []byte, limit int32) (n int, ok bool) {
	if s.quick < spinAfter {
		return 0, false
	}
	if spinners.Add(1) > limit {
		spinners.Add(-1)
		return 0, false
	}
	defer spinners.Add(-1)
	for began := time.Now(); ; {
		// unix.Recvfrom would allocate memory for the address of the sender in each call.
		n, _, errno := unix.Syscall6(unix.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))),
			uintptr(len(p)), unix.MSG_DONTWAIT, 0, 0)
		if errno == 0 && n > 0 {
			s.quick = spinAfter + spinMisses
			return int(n), true
		}
		if errno != unix.EAGAIN || time.Since(began) > spinTime {
			s.quick--
			return 0, false
		}
	}
}

// recordWait updates the decision after a receive that slept.
func (s *spinner) recordWait(d time.Duration) {
	switch {
	case d > quickWait:
		s.quick = 0
	case s.quick < spinAfter:
		s.quick++
	}
}
