package logfile

import (
	"io"
	"iter"
	"time"

	"mars/internal/format/logrecord"
)

// The types of the log format. Package logrecord documents them.
type (
	Name          = logrecord.Name
	Position      = logrecord.Position
	Code          = logrecord.Code
	flags         = logrecord.Flags
	Record        = logrecord.Record
	Entry         = logrecord.Entry
	Placed        = logrecord.Placed
	Mode          = logrecord.Mode
	Reader        = logrecord.Reader
	ReaderOptions = logrecord.ReaderOptions
	Defect        = logrecord.Defect
	TornError     = logrecord.TornError
	CorruptError  = logrecord.CorruptError
)

// The constants of the log format.
const (
	Prefix       = logrecord.Prefix
	MaxSeq       = logrecord.MaxSeq
	MaxRotated   = logrecord.MaxRotated
	Overhead     = logrecord.Overhead
	MaxPayload   = logrecord.MaxPayload
	Compat       = logrecord.Compat
	Strict       = logrecord.Strict
	Lenient      = logrecord.Lenient
	CodeUnknown  = logrecord.CodeUnknown
	CodeWrite    = logrecord.CodeWrite
	CodeOld      = logrecord.CodeOld
	CodeDiscard  = logrecord.CodeDiscard
	CodeZeroes   = logrecord.CodeZeroes
	CodeLineage  = logrecord.CodeLineage
	CodeMark     = logrecord.CodeMark
	DigestMD5Old = logrecord.DigestMD5Old
	DigestMD5    = logrecord.DigestMD5
	DigestCRC32C = logrecord.DigestCRC32C
	DigestCRC32  = logrecord.DigestCRC32
	DigestSHA1   = logrecord.DigestSHA1
	CompressLZO  = logrecord.CompressLZO
	CompressLZ4  = logrecord.CompressLZ4
	CompressZlib = logrecord.CompressZlib
)

// ErrName: a text is not the name of a logfile.
var ErrName = logrecord.ErrName

// ParseName is the inverse of Name.String.
func ParseName(s string) (Name, error) { return logrecord.ParseName(s) }

// ParsePosition is the inverse of Position.String.
func ParsePosition(s string) (p Position, err error) { return logrecord.ParsePosition(s) }

// RangePayload returns the payload of CodeDiscard and CodeZeroes.
func RangePayload(length int64) []byte { return logrecord.RangePayload(length) }

// ParseRangePayload is the inverse of RangePayload.
func ParseRangePayload(p []byte) (length int64, err error) { return logrecord.ParseRangePayload(p) }

// ZeroEntries returns the entries that write zeros to a range, in a form that the original can replay.
func ZeroEntries(pos, length int64) iter.Seq[Entry] { return logrecord.ZeroEntries(pos, length) }

// StampAt returns the time of the record that contains off; at the end of the log, that of the last record.
func StampAt(log io.ReaderAt, off int64) (stamp time.Time, ok bool) {
	return logrecord.StampAt(log, off)
}

// NewReader reads f, whose size is size. The Reader does not close f.
func NewReader(f io.ReaderAt, size int64, name Name, opt ReaderOptions) *Reader {
	return logrecord.NewReader(f, size, name, opt)
}
