package logfile

import (
	"errors"
	"fmt"

	"mars/internal/format/logrecord"
)

// Sentinels. Errors that name a logfile wrap them.
var (
	// ErrClosed: the Writer or Chain has been closed.
	ErrClosed = errors.New("closed")
	// ErrNotEmpty: a logfile that was written by an earlier run is never appended to.
	ErrNotEmpty = errors.New("logfile is not empty")
	// ErrInUse: the operation is refused while a Writer is open on the file.
	ErrInUse = errors.New("logfile is being written")
	// ErrEntry: an Entry that cannot be made into a record.
	ErrEntry = logrecord.ErrEntry
)

// SyncError: an fdatasync has failed. The kernel may have dropped data that it could not write, so it is not known what
// the disk has after the durable length of the logfile.
type SyncError struct {
	At  Position // the length that was to be made durable
	Err error
}

func (e *SyncError) Error() string { return fmt.Sprintf("sync %s: %v", e.At, e.Err) }

func (e *SyncError) Unwrap() error { return e.Err }

// OffsetError is returned by Chain.AppendRaw when the piece does not continue the
// local file; fetch again from Have.
type OffsetError struct {
	Log    Name
	Offset int64 // of the piece
	Have   int64 // local size
}

func (e *OffsetError) Error() string {
	return fmt.Sprintf("append to %s at offset %d: local copy ends at %d; fetch from there", e.Log, e.Offset, e.Have)
}
