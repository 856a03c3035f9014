package report

import (
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"time"

	"mars/internal/storage/badblocks"
	"mars/internal/sys/logkey"
	"mars/logfile"
)

// NoteFault records an error of the disk for Status.LastFault. A lack of space does not count: it is over when there is
// space again.
func (r *Reporter) NoteFault(err error) {
	if !NoSpace(err) {
		r.lastFault.Store(&DiskFault{err, time.Now()})
	}
}

// Repaired reports that a range of the disk has its right content again.
func (r *Reporter) Repaired(off, length int64, pos logfile.Position) {
	r.Counters.RepairedBytes.Add(length)
	r.Counters.RepairedDiskBytes.Add(length)
	r.Log.Warn("bad blocks were rewritten with data from a replica or the log", logkey.Because, "the disk could not read them",
		"offset", off, "bytes", length)
	r.Event(EventRepaired, pos, nil)
}

// manyHealings is the number of healed blocks from which a disk counts as failing.
const manyHealings = 16

// Healed reports that a block which has failed its checksum has its right content again.
func (r *Reporter) Healed(off, length int64, pos logfile.Position) {
	r.Counters.RepairedBytes.Add(length)
	r.Counters.RepairedDiskBytes.Add(length)
	r.Log.Warn("a block was healed with data from a replica", logkey.Because, "it did not match its checksum", "offset", off)
	if healed := r.Counters.HealedBlocks.Add(1); healed >= manyHealings {
		r.NoteFault(fmt.Errorf("%d blocks did not match their checksums, and were healed", healed))
	}
	r.Event(EventRepaired, pos, nil)
	r.Notify()
}

// CorrectedChecksum reports that the checksum of a block was wrong, and its content right.
func (r *Reporter) CorrectedChecksum(off int64) {
	r.Counters.CorrectedChecksums.Add(1)
	r.Log.Warn("the checksum of a block was corrected", logkey.Because, "a replica has checked the same content", "offset", off)
	r.Notify()
}

// readFailure is an error that a client or a resync got. It is kept until the same operation works again or
// readErrorAge has passed.
type readFailure struct {
	err error
	at  time.Time
}

// readErrorAge is how long the Status shows a failed read if no other read follows.
const readErrorAge = time.Minute

// DiskFault is an error of the disk.
type DiskFault struct {
	Err error
	At  time.Time
}

// ReadFailed reports an error of the disk that otherwise only a client would see.
func (r *Reporter) ReadFailed(disk string, pos logfile.Position, err error) {
	if r.noteError(&r.readErr, err) {
		return
	}
	r.Log.Error("a client's read failed", "disk", disk, "error", err)
	r.Event(EventDiskError, pos, err)
	r.Notify()
}

// noteError stores err as the last error of its kind. again: there already was one.
func (r *Reporter) noteError(last *atomic.Pointer[readFailure], err error) (again bool) {
	r.NoteFault(err)
	was := last.Swap(&readFailure{err, time.Now()})
	if was == nil || time.Since(was.at) > time.Second {
		time.AfterFunc(readErrorAge+2*time.Second, r.Notify) // then it is too old to be shown
	}
	return was != nil
}

// ForgetReadErrors removes read errors of the disk from the Status, because the operator has confirmed them. The next
// error is shown again.
func (r *Reporter) ForgetReadErrors() {
	r.readErr.Store(nil)
	r.syncErr.Store(nil)
	r.Notify()
}

// LastReadError is the error of the last read of a client or the last step of a resync, nil if both worked.
func (r *Reporter) LastReadError() error {
	for _, last := range []*atomic.Pointer[readFailure]{&r.readErr, &r.syncErr} {
		if f := last.Load(); f != nil && time.Since(f.at) < readErrorAge {
			return f.err
		}
	}
	return nil
}

// ReadWorked clears the error of ReadFailed.
func (r *Reporter) ReadWorked(disk string) {
	if r.readErr.Load() != nil && r.readErr.Swap(nil) != nil {
		r.Log.Warn("a later read has worked; the range of the failed one can still be bad", "disk", disk)
		r.Notify()
	}
}

// SyncFailed reports an error of the disk in a step of a resync.
func (r *Reporter) SyncFailed(err error) {
	r.noteError(&r.syncErr, err)
	r.Notify()
}

// SyncWorked clears the error of SyncFailed.
func (r *Reporter) SyncWorked() { r.syncErr.Store(nil) }

// LastFault is the last error of the disk, even if the disk has worked since; nil: none.
func (r *Reporter) LastFault() *DiskFault { return r.lastFault.Load() }

// ErrState: the operation is not possible in the present Mode of the engine.
var ErrState = errors.New("not possible in this state")

// ErrClosed: the engine has stopped.
var ErrClosed = fmt.Errorf("engine is closed: %w", syscall.ESHUTDOWN)

// ErrDirect: in emergency mode the content of the device has no log position.
var ErrDirect = errors.New("emergency mode: the device is written without a log")

// LogError is the failure of a log, which takes no more records. Full: a write found no space, and everything before it
// is intact.
type LogError struct {
	Err  error
	Full bool
}

func (f LogError) Unwrap() error { return f.Err }

func (f LogError) Error() string { return f.Err.Error() }

// IsMediumError reports whether a bad sector can be the cause of err.
func IsMediumError(err error) bool {
	if err == nil || IsHang(err) {
		return false
	}
	return badblocks.IsMediumError(err)
}

// NoSpace reports whether err is a lack of space.
func NoSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
