package logfile

import (
	"errors"
	"fmt"

	"mars/internal/format/logrecord"
)

// Sentinels. Errors that name a logfile wrap them.
var (
	// errClosed: the Writer or Chain has been closed.
	errClosed = errors.New("closed")
	// errNotEmpty: a logfile that was written by an earlier run is never appended to.
	errNotEmpty = errors.New("logfile is not empty")
	// errInUse: the operation is refused while a Writer is open on the file.
	errInUse = errors.New("logfile is being written")
	// errEntry: an Entry that cannot be made into a record.
	errEntry = logrecord.ErrEntry
)

// SyncError: an fdatasync has failed. The kernel may have dropped data that it could not write, so it is not known what
// the disk has after the durable length of the logfile.
type SyncError struct {
	At  Position // the length that was to be made durable
	Err error
}

func (e *SyncError) Error() string { return fmt.Sprintf("sync %s: %v", e.At, e.Err) }

func (e *SyncError) Unwrap() error { return e.Err }

// offsetError is returned by Chain.AppendRaw when the piece does not continue the
// local file; fetch again from Have.
type offsetError struct {
	Log    Name
	Offset int64 // of the piece
	Have   int64 // local size
}

func (e *offsetError) Error() string {
	return fmt.Sprintf("append to %s at offset %d: local copy ends at %d; fetch from there", e.Log, e.Offset, e.Have)
}
