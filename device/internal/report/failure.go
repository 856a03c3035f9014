package report

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"mars/internal/format/volume"
)

// ErrDiskFailed: the operation needs a disk that keeps failing, is full or hangs.
var ErrDiskFailed = errors.New("the disk has failed")

// DiskFailure is the state of a disk that cannot be used. As an error it wraps ErrDiskFailed and Err.
type DiskFailure struct {
	Since time.Time
	Err   error
}

func (f *DiskFailure) Error() string { return f.Err.Error() }

func (f *DiskFailure) Unwrap() []error { return []error{ErrDiskFailed, f.Err} }

// hangError is the error of a call that has passed the deadline, or was refused because of such a call.
type hangError string

func (e hangError) Error() string { return string(e) }

func (hangError) Unwrap() error { return ErrDiskFailed }

// Hanging returns the error of a disk that has not answered.
func Hanging(path string, deadline time.Duration) error {
	return volume.DiskError{Path: path, Err: hangError(fmt.Sprintf("disk %s has not answered within %v", path, deadline))}
}

// IsHang reports whether err wraps a result of Hanging.
func IsHang(err error) bool { return err != nil && errors.As(err, new(hangError)) }

// Finder is a part of the engine that finds a DiskFailure.
type Finder int

// The finders. If both report a failure, the failure of the first one counts.
const (
	ByProbe Finder = iota
	ByWriteback
)

// failures has what the finders have reported.
type failures struct {
	mu    sync.Mutex
	found [2]error // by Finder
	state atomic.Pointer[DiskFailure]
}

// Failure returns the failure of the disk; nil if it works.
func (r *Reporter) Failure() *DiskFailure { return r.failures.state.Load() }

// FailureErr returns the failure of the disk as an error; nil if it works.
func (r *Reporter) FailureErr() error {
	if f := r.Failure(); f != nil {
		return f
	}
	return nil
}

// SetFailure notes why a finder cannot use the disk; nil: it can.
func (r *Reporter) SetFailure(by Finder, err error) {
	f := &r.failures
	f.mu.Lock()
	defer f.mu.Unlock()
	f.found[by] = err
	was := r.Failure()
	now := DiskFailure{Since: time.Now(), Err: cmp.Or(f.found[:]...)}
	switch {
	case was == nil && now.Err == nil:
		return
	case was != nil && now.Err != nil && IsHang(was) == IsHang(now.Err) && NoSpace(was) == NoSpace(now.Err):
		return
	case now.Err == nil:
		f.state.Store(nil)
		r.Log.Warn("the disk works again")
	default:
		if was != nil {
			now.Since = was.Since
		}
		f.state.Store(&now)
		r.Log.Error("the disk cannot be used, and the log keeps its writes; repair or replace the disk", "error", now.Err)
	}
	r.Notify()
}
