package logrecord

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync"
)

// Mode is how strict a Reader is.
type Mode int

const (
	// Compat accepts the logs of the original's kernel module: the payload digest is
	// required. It also verifies our seals, and after one sealed record all must be
	// sealed.
	Compat Mode = iota
	// Strict accepts only sealed records with consecutive sequence numbers, as this
	// package writes them. No single flipped bit passes.
	Strict
	// Lenient also accepts records without any checksum (before 2020, or made by mars-log-impex). Never replay with it
	// unless an administrator asks for it.
	Lenient
)

func (m Mode) String() string {
	switch m {
	case Compat:
		return "compat"
	case Strict:
		return "strict"
	case Lenient:
		return "lenient"
	}
	return fmt.Sprintf("mode(%d)", int(m))
}

// ReaderOptions configure a Reader.
type ReaderOptions struct {
	Mode Mode
	// Start is the record border to begin at.
	Start int64
	// End is the authoritative length: reading ends there, even if the file is longer.
	// Negative: the size of the file.
	End int64
	// MaxPos is the device size; records beyond it are refused. 0: unchecked.
	MaxPos int64
	// Durable is the length of the log that was ever confirmed, if DurableKnown. A defect before it is corruption, and
	// a defect at or after it is a torn tail of unsynced blocks, however long. If it is not known, only two kinds of
	// records are a torn tail: one that is cut by the end of the log, and one that is cut by zeros up to the end of the
	// log.
	Durable      int64
	DurableKnown bool
}

// Read buffers. The first chunk is small, for callers that want a few records;
// later ones are big. At the end of the log a reader holds none.
const (
	BigChunk   = 1 << 20
	SmallChunk = 64 << 10 // at least MaxTotal
)

var (
	bigChunks   = sync.Pool{New: func() any { return new([BigChunk]byte) }}
	smallChunks = sync.Pool{New: func() any { return new([SmallChunk]byte) }}
)

// Reader returns the records of one logfile in order. It distinguishes four endings: io.EOF (a record border at the
// authoritative length), *TornError, *CorruptError, and the cause of a cancelled context. After any of them, Next tries
// the failed record again and reads it from the file. A Reader is not safe for concurrent use.
type Reader struct {
	f    io.ReaderAt
	name Name
	opt  ReaderOptions
	dec  decoder
	rec  Record

	off  int64 // end of the last returned record
	end  int64 // authoritative length
	size int64 // file size when last seen

	prevSeqRead bool   // readPrevSeq was called
	buf         []byte // unread bytes from off on
	chunk       []byte // the whole buffer
	big         *[BigChunk]byte
	small       *[SmallChunk]byte
	releaseFile func()
	cleanup     runtime.Cleanup
}

// NewReader reads f, whose size is size. The Reader does not close f.
func NewReader(f io.ReaderAt, size int64, name Name, opt ReaderOptions) *Reader {
	r := &Reader{f: f, name: name, opt: opt, off: opt.Start, end: opt.End, size: size}
	if opt.End < 0 {
		r.end = size
	}
	r.dec = decoder{mode: opt.Mode, maxPos: opt.MaxPos, first: opt.Start == 0}
	return r
}

// NewOwningReader returns a Reader that calls release once: when it is closed, or has become unreachable.
func NewOwningReader(f io.ReaderAt, size int64, name Name, opt ReaderOptions, release func()) *Reader {
	r := NewReader(f, size, name, opt)
	r.releaseFile = sync.OnceFunc(release)
	r.cleanup = runtime.AddCleanup(r, func(release func()) { release() }, r.releaseFile)
	return r
}

// Offset is the log position after the last record that Next returned.
func (r *Reader) Offset() int64 { return r.off }

// LastSeq is the sequence number of the last record, 0 before the first.
func (r *Reader) LastSeq() uint32 { return r.dec.lastSeq }

// Extend raises the authoritative length to end; smaller values are ignored. The file must have at least so many bytes.
func (r *Reader) Extend(end int64) {
	r.end = max(r.end, end)
	r.size = max(r.size, end)
}

// Close frees the buffers and, for a Reader of a Chain, the file.
func (r *Reader) Close() {
	r.release()
	if r.releaseFile != nil {
		r.cleanup.Stop()
		r.releaseFile()
		r.releaseFile = nil
	}
}

// Next returns the next record. The Record and its Data are overwritten by the
// next call.
func (r *Reader) Next(ctx context.Context) (*Record, error) {
	if ctx.Err() != nil {
		return nil, fmt.Errorf("read %s: %w", Position{r.name, r.off}, context.Cause(ctx))
	}
	if r.off >= r.end {
		r.release()
		if r.off > r.end {
			return nil, r.defect(bad(0, 0, "reading position is beyond the end of the log (%d)", r.end), false)
		}
		return nil, io.EOF
	}
	if !r.prevSeqRead {
		r.readPrevSeq()
	}
	avail := r.avail()
	if int64(len(r.buf)) < min(avail, MaxTotal) {
		if err := r.fill(avail); err != nil {
			return nil, err
		}
	}
	return r.decodeNext()
}

// decodeNext returns the record at the start of r.buf.
func (r *Reader) decodeNext() (*Record, error) {
	avail := r.avail()
	r.rec.Offset = r.off
	if f := r.dec.decode(r.buf, avail, &r.rec); f != nil {
		torn, err := r.torn(f, avail)
		if err == nil {
			err = r.defect(f, torn)
		}
		r.release()
		r.size = max(r.size, r.end) // the file may be longer at the next try
		return nil, err
	}
	r.buf = r.buf[r.rec.Total:]
	r.off += int64(r.rec.Total)
	return &r.rec, nil
}

// readPrevSeq reads the sequence number of the record before Start, so that the first record is checked as well.
// Otherwise a new Reader would accept a record that has stopped an earlier one.
func (r *Reader) readPrevSeq() {
	r.prevSeqRead = true
	if r.opt.Start < Overhead || r.opt.Mode == Lenient {
		return
	}
	var b [TrailerSize]byte
	if n, _ := r.f.ReadAt(b[:], r.opt.Start-TrailerSize); n != len(b) {
		return // fill reports the error
	}
	if t := parseTrailer(b[:]); t.magic == EndMagic && t.valid == 1 {
		r.dec.lastSeq, r.dec.sealed = t.seq, t.marker == sealMarker
	}
}

// avail is the number of bytes from off to the end of the log.
func (r *Reader) avail() int64 { return max(min(r.end, r.size)-r.off, 0) }

// fill loads the chunk at r.off. If the file is shorter than r.size, it corrects that.
func (r *Reader) fill(avail int64) error {
	have := len(r.buf)
	if r.chunk != nil && avail > SmallChunk && r.big == nil {
		big := bigChunks.Get().(*[BigChunk]byte)
		copy(big[:], r.buf)
		r.releaseChunk()
		r.big, r.chunk = big, big[:]
	} else {
		if r.chunk == nil {
			r.small = smallChunks.Get().(*[SmallChunk]byte)
			r.chunk = r.small[:]
		}
		copy(r.chunk, r.buf)
	}
	want := int(min(avail, int64(len(r.chunk))))
	for have < want {
		n, err := r.f.ReadAt(r.chunk[have:want], r.off+int64(have))
		have += n
		if have == want {
			break
		}
		if errors.Is(err, io.EOF) {
			r.size = r.off + int64(have)
			break
		}
		if err == nil && n > 0 {
			continue
		}
		if have >= MaxTotal || beginsWithRecord(r.chunk[:have], r.opt.Mode) { // a bad sector does not hide the records before it
			break
		}
		if err == nil {
			err = io.ErrNoProgress
		}
		at := r.off + int64(have)
		r.release()
		return fmt.Errorf("read %s: %w", Position{r.name, at}, err)
	}
	r.buf = r.chunk[:have]
	return nil
}

func (r *Reader) release() {
	r.buf, r.rec.Data = nil, nil
	r.releaseChunk()
}

func (r *Reader) releaseChunk() {
	if r.big != nil {
		bigChunks.Put(r.big)
	}
	if r.small != nil {
		smallChunks.Put(r.small)
	}
	r.big = nil
	r.small = nil
	r.chunk = nil
}

// torn reports whether a fault is a torn tail, left by an unfinished write.
func (r *Reader) torn(f *fault, avail int64) (bool, error) {
	if r.opt.DurableKnown {
		return r.off >= r.opt.Durable, nil
	}
	if f.incomplete {
		return true, nil
	}
	// cutByZeros needs the whole rest of the log, not only the part in the buffer.
	if avail > MaxTotal || int64(len(r.buf)) < avail {
		return false, nil
	}
	return cutByZeros(r.buf[:avail]), nil
}

const (
	hintTorn    = "the designated primary ends its log here; elsewhere fetch the log again from this offset"
	hintCorrupt = "nothing from here on may be applied: fetch the log again from a peer that has an intact copy"
	hintDurable = "the log was confirmed up to offset %d: fetch it again from a peer that has an intact copy"
)

// defect makes the error for f at the current position.
func (r *Reader) defect(f *fault, torn bool) error {
	d := Defect{Log: r.name, Offset: r.off, Reason: f.reason, Errno: f.errno, MarsCode: f.mars, RepeatedByte: f.repeated}
	if torn {
		d.Hint = hintTorn
		return &TornError{d}
	}
	d.Hint = hintCorrupt
	if r.opt.DurableKnown {
		d.Hint = fmt.Sprintf(hintDurable, r.opt.Durable)
	}
	return &CorruptError{d}
}
