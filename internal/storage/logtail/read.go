package logtail

import (
	"io"

	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
)

// Loan is a range of a log in memory. The zero Loan is empty. Of a Loan and its copies, exactly one must be returned.
type Loan struct {
	// Bytes must not be changed, nor used after Return: the memory is then reused or unmapped, even if a slice still
	// refers to it.
	Bytes []byte

	tail    *Tail
	block   *block
	off     int64
	checked bool // the checksums of the records in Bytes are known to be right
}

// Lend returns up to n bytes of a log from off on: fewer at the end of a block, and none if they are not in memory.
func (t *Tail) Lend(log logrecord.Name, off int64, n int) Loan {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := t.blocks[t.placeOf(log, off)]
	if b == nil || !b.written.Overlaps(off, 1) {
		return Loan{}
	}
	end := min(off+int64(n), b.written.End())
	loan := t.loanOf(b, off, end)
	loan.checked = b.checked.Off <= off && end <= b.checked.End()
	return loan
}

// loanOf lends a range of a block. mu is held.
func (t *Tail) loanOf(b *block, off, end int64) Loan {
	t.used = true
	b.users++
	return Loan{Bytes: t.bytesOf(b, off)[:end-off], tail: t, block: b, off: off}
}

// bytesOf returns the memory of a block from an offset of the log on.
func (t *Tail) bytesOf(b *block, off int64) []byte { return b.buffer.Bytes[off&(t.blockSize-1):] }

// end is the offset in the log after the loan.
func (l *Loan) end() int64 { return l.off + int64(len(l.Bytes)) }

// Return ends the loan, and makes it empty.
func (l *Loan) Return() { l.returnChecked(0) }

// returnChecked returns the loan of a reader that has verified the records in its first n bytes.
func (l *Loan) returnChecked(n int) {
	if l.block == nil {
		return
	}
	l.tail.mu.Lock()
	defer l.tail.mu.Unlock()
	l.block.noteChecked(extent.Range{Off: l.off, Len: int64(n)})
	l.block.leave()
	*l = Loan{}
}

// Copy fills p with the bytes of a log from off on, up to the first one that is not in memory. It returns their number.
func (t *Tail) Copy(log logrecord.Name, p []byte, off int64) (n int) {
	for n < len(p) {
		loan := t.Lend(log, off+int64(n), len(p)-n)
		if len(loan.Bytes) == 0 {
			break
		}
		n += copy(p[n:], loan.Bytes)
		loan.Return()
	}
	return n
}

// ReadExtent fills p with the content of an extent of a log. It reports false unless an intact record with that data is
// in memory.
func (t *Tail) ReadExtent(p []byte, log logrecord.Name, mode logrecord.Mode, x *extent.Extent) bool {
	if !x.HasData() {
		return false
	}
	record := x.Record()
	loan := t.Lend(log, record.Off, int(record.Len))
	defer loan.Return()
	if len(loan.Bytes) == 0 {
		return false
	}
	if loan.checked && x.ExtractChecked(p, loan.Bytes) {
		return true
	}
	err := x.Read(p, log, mode, func(whole []byte, off int64) error {
		if t.Copy(log, whole, off) < len(whole) {
			return io.ErrUnexpectedEOF
		}
		return nil
	})
	return err == nil
}

// Held returns the ranges of a log that are in memory.
func (t *Tail) Held(log logrecord.Name) (held extent.Ranges) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for at, b := range t.blocks {
		if at.Log == log {
			held.Add(b.written)
		}
	}
	return held
}
