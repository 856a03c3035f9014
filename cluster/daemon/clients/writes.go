package clients

import (
	"sync"

	"mars/logfile"
)

// writes follows the requests of all addresses, and has the conditions for their next write. Its lock is on the path of
// each such request, so it is never held during I/O.
type writes struct {
	mu sync.Mutex
	// These count batches of writes.
	begun, ended, flushed uint64

	// promised is set while a successor may rely on the link flushed-at, which is not after promisedAt.
	promised   bool
	promisedAt logfile.Position
	boot       bootState
}

// bootState tells what a write has to do about the link unflushed-boot.
type bootState int

const (
	bootInOrder   bootState = iota // nothing
	bootForgotten                  // it restores the link first
	bootFailed                     // it waits until it is durable, because the link could not be restored
)

// begin counts a batch, and returns its conditions.
func (w *writes) begin() (promised bool, boot bootState) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.begun++
	return w.promised, w.boot
}

// end counts a batch that has reached the log, or has failed.
func (w *writes) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ended++
}

// beginSync returns the function to call after a sync of the log up to end has succeeded.
func (w *writes) beginSync(end logfile.Position) (succeeded func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	covered := w.ended
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.flushed = max(w.flushed, covered)
		// Only a record withdraws the promise: a successor need not know of an empty log.
		if end.Offset > 0 && end.Passed(w.promisedAt) {
			w.promised = false
		}
	}
}

// count returns the number of batches that have begun, and whether all of them are flushed.
func (w *writes) count() (begun uint64, flushed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.begun, w.flushed == w.begun
}

// promise makes later writes wait until the members have a record after end. It returns false, and does nothing, if
// the number of batches is no longer begun.
func (w *writes) promise(begun uint64, end logfile.Position) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.begun != begun {
		return false
	}
	w.promised = true
	w.promisedAt = end
	return true
}

func (w *writes) isPromised() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.promised
}

func (w *writes) dropPromise() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.promised = false
}

// forgetBoot makes the next write restore the link unflushed-boot. It returns false, and does nothing, if the number
// of batches is no longer begun.
func (w *writes) forgetBoot(begun uint64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.begun != begun {
		return false
	}
	w.boot = bootForgotten
	return true
}

func (w *writes) bootState() bootState {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.boot
}

func (w *writes) setBootState(state bootState) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.boot = state
}
