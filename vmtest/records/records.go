//go:build e2e

// Package records writes numbered records into a file, one durable write after the
// other, and says afterwards whether every record that was acknowledged is there.
//
// The file is a ring of slots of one record each: record n is in slot n mod slots. A
// record carries its number, the run it belongs to, and a checksum over all of its
// bytes, most of which are derived from both.
//
// Guarantees: Verify finds each slot that holds an older record than the last one
// acknowledged for it, a record that is not of this run or was never written, one in
// the wrong slot, and one with a single wrong bit.
//
// Non-guarantees: records that were overwritten before the check are not checked.
package records

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"os"
	"time"
)

// Size is the length of a record in bytes.
const Size = 4096

const magic = "marsrec1"

// Offsets in a record.
const (
	offRun  = 8
	offSeq  = 16
	offSum  = 24 // CRC-32C of the record with zeros here
	offBody = 32
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Encode returns record seq of run.
func Encode(run, seq uint64) []byte {
	b := make([]byte, Size)
	copy(b, magic)
	binary.LittleEndian.PutUint64(b[offRun:], run)
	binary.LittleEndian.PutUint64(b[offSeq:], seq)
	body := rand.New(rand.NewPCG(run, seq))
	for i := offBody; i < Size; i += 8 {
		binary.LittleEndian.PutUint64(b[i:], body.Uint64())
	}
	binary.LittleEndian.PutUint32(b[offSum:], crc32.Checksum(b, castagnoli))
	return b
}

// Errors of Decode.
var (
	ErrEmpty   = errors.New("no record was ever written here")
	ErrDamaged = errors.New("the record is damaged")
)

// Decode checks a record and returns its number.
func Decode(b []byte, run uint64) (seq uint64, err error) {
	if len(b) != Size {
		return 0, fmt.Errorf("%w: %d bytes", ErrDamaged, len(b))
	}
	if string(b[:len(magic)]) != magic {
		for _, c := range b {
			if c != 0 {
				return 0, fmt.Errorf("%w: it does not begin like one", ErrDamaged)
			}
		}
		return 0, ErrEmpty
	}
	if got := binary.LittleEndian.Uint64(b[offRun:]); got != run {
		return 0, fmt.Errorf("%w: it is of run %d, not %d", ErrDamaged, got, run)
	}
	seq = binary.LittleEndian.Uint64(b[offSeq:])
	want := Encode(run, seq)
	for i := range b {
		if b[i] != want[i] {
			return 0, fmt.Errorf("%w: number %d, first wrong byte %d", ErrDamaged, seq, i)
		}
	}
	return seq, nil
}

// File is what a Writer needs.
type File interface {
	io.WriterAt
	Fdatasync() error
}

// Writer writes the records [From, To).
type Writer struct {
	Run      uint64
	Slots    uint64
	From, To uint64
	Pause    time.Duration // between two records
	// Ack is told of each record after the fdatasync that made it durable, with the
	// time that write and fdatasync have taken.
	Ack func(seq uint64, took time.Duration)
}

// Write returns at the first error, which names the record, or when stop is closed.
func (w Writer) Write(f File, stop <-chan struct{}) error {
	for seq := w.From; seq < w.To; seq++ {
		select {
		case <-stop:
			return nil
		case <-time.After(w.Pause):
		}
		begin := time.Now()
		if _, err := f.WriteAt(Encode(w.Run, seq), int64(seq%w.Slots)*Size); err != nil {
			return fmt.Errorf("write record %d: %w", seq, err)
		}
		if err := f.Fdatasync(); err != nil {
			return fmt.Errorf("fdatasync after record %d: %w", seq, err)
		}
		w.Ack(seq, time.Since(begin))
	}
	return nil
}

// Report is the result of Verify. Each of its lists has the first few only; the
// counts are complete.
type Report struct {
	Checked uint64 // slots for which a record had been acknowledged
	Lost    uint64 // acknowledged and not there: nothing, or an older one
	Damaged uint64
	Foreign uint64 // never written, or in the wrong slot
	Newest  int64  // highest number seen, -1: none
	Details []string
}

// OK says that nothing is missing and nothing is wrong.
func (r Report) OK() bool { return r.Lost == 0 && r.Damaged == 0 && r.Foreign == 0 }

func (r Report) String() string {
	return fmt.Sprintf("%d checked, %d lost, %d damaged, %d foreign, newest %d %q",
		r.Checked, r.Lost, r.Damaged, r.Foreign, r.Newest, r.Details)
}

const maxDetails = 8

// Verify reads all slots of f after the records [0, acked) of run were acknowledged
// and at most those [0, written) were written.
func Verify(f io.ReaderAt, run, slots, acked, written uint64) (Report, error) {
	rep := Report{Newest: -1}
	note := func(count *uint64, slot uint64, format string, a ...any) {
		*count++
		if len(rep.Details) < maxDetails {
			rep.Details = append(rep.Details, fmt.Sprintf("slot %d: ", slot)+fmt.Sprintf(format, a...))
		}
	}
	buf := make([]byte, Size)
	for slot := range slots {
		want := int64(-1) // the last one acknowledged for this slot
		if acked > slot {
			want = int64(acked - 1 - (acked-1-slot)%slots)
			rep.Checked++
		}
		n, err := f.ReadAt(buf, int64(slot)*Size)
		if errors.Is(err, io.EOF) && n < Size {
			clear(buf[n:]) // the file ends before: nothing was written there
		} else if err != nil && !errors.Is(err, io.EOF) {
			return rep, fmt.Errorf("read slot %d: %w", slot, err)
		}
		seq, err := Decode(buf, run)
		switch {
		case errors.Is(err, ErrEmpty):
			if want >= 0 {
				note(&rep.Lost, slot, "record %d is lost, nothing is there", want)
			}
		case err != nil:
			note(&rep.Damaged, slot, "%v", err)
		case seq%slots != slot || seq >= written:
			note(&rep.Foreign, slot, "record %d does not belong here", seq)
		default:
			rep.Newest = max(rep.Newest, int64(seq))
			if int64(seq) < want {
				note(&rep.Lost, slot, "record %d is lost, %d is there", want, seq)
			}
		}
	}
	return rep, nil
}

// OSFile is a File on the operating system's.
type OSFile struct{ *os.File }
