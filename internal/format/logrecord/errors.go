package logrecord

import (
	"errors"
	"fmt"
)

// Errno values as the original's replay-code shows them.
const (
	errnoEAGAIN   = 11 // more bytes are needed
	errnoEBADRQC  = 56 // end magic is garbage
	errnoEBADMSG  = 74 // defective
	errnoERESTART = 85 // incomplete
)

// Error numbers of the original (MARS_ERR_*).
const (
	marsInval        = 10003
	marsZero         = 10004
	marsNegative     = 10005
	marsBadLen       = 10006
	marsAdvance      = 10007
	marsIncomplete   = 10009
	MarsSeqForward   = 10010
	marsSeqBackward  = 10011
	marsSize         = 10012
	marsScanMagic    = 10013
	marsEndMagic     = 10020
	marsEndRepeated  = 10021
	marsCRCFlags     = 10100
	marsCRCMismatch  = 10101
	marsUncompress   = 10150
	marsUncompLength = 10152
)

// Defect describes where and why a log cannot be read further. Offset is the
// border after the last good record.
type Defect struct {
	Log    Name
	Offset int64
	Reason string
	// Errno is what the original would publish as replay-code (as a positive
	// number), 0 where it would report the end of the log.
	Errno int
	// MarsCode is the original's error number (100xx), 0 where it has none.
	MarsCode int
	// RepeatedByte is the value if the place of the end magic is filled with one
	// byte, else -1.
	RepeatedByte int
	Hint         string // what an operator can do
}

func (d *Defect) text(kind string) string {
	s := fmt.Sprintf("%s at %s: %s", kind, Position{d.Log, d.Offset}, d.Reason)
	if d.Errno != 0 || d.MarsCode != 0 {
		s += fmt.Sprintf(" (errno %d, code %d)", d.Errno, d.MarsCode)
	}
	if d.Hint != "" {
		s += "; " + d.Hint
	}
	return s
}

// TornError: the log ends inside a record that was never written completely, or has not arrived completely. Everything
// before Offset is intact, and nothing after it was ever confirmed.
type TornError struct{ Defect }

func (e *TornError) Error() string { return e.text("torn tail") }

// CorruptError: the record at Offset is damaged. It must not be applied.
type CorruptError struct{ Defect }

func (e *CorruptError) Error() string { return e.text("damaged log record") }

// ErrEntry: an Entry that cannot be made into a record.
var ErrEntry = errors.New("bad log entry")
