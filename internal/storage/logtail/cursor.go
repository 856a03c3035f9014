package logtail

import (
	"context"
	"errors"
	"sync"

	"mars/internal/format/logrecord"
)

// Cursor lets a Reader verify its records in memory, where the Tail has them. They need no further check there. A Cursor
// holds a block, so it is closed before a long wait; the Reader can go on with another one.
type Cursor struct {
	tail   *Tail
	log    logrecord.Name
	reader *logrecord.Reader

	loan     Loan
	verified int           // bytes of the loan; the Reader is after them
	joined   *recordBuffer // for a record in several blocks; nil before the first one
}

type recordBuffer [logrecord.MaxTotal]byte

var recordBuffers = sync.Pool{New: func() any { return new(recordBuffer) }}

// Cursor returns a Cursor for a Reader of a logfile. Only the Cursor may advance the Reader until Close.
func (t *Tail) Cursor(log logrecord.Name, reader *logrecord.Reader) Cursor {
	return Cursor{tail: t, log: log, reader: reader}
}

// Offset is Reader.Offset.
func (c *Cursor) Offset() int64 { return c.reader.Offset() }

// Next is Reader.Next. The data of the record must not be changed, nor used after Close.
func (c *Cursor) Next(ctx context.Context) (*logrecord.Record, error) {
	rec, err := c.next(ctx)
	if _, corrupt := errors.AsType[*logrecord.CorruptError](err); corrupt {
		// The file decides, now and after its repair.
		c.returnLoan()
		c.tail.Drop(c.log)
		return c.reader.Next(ctx)
	}
	return rec, err
}

func (c *Cursor) next(ctx context.Context) (*logrecord.Record, error) {
	if !logrecord.Suffices(c.reader, c.unread()) {
		c.returnLoan()
		c.loan = c.tail.Lend(c.log, c.reader.Offset(), int(c.tail.blockSize))
	}
	switch {
	case len(c.unread()) == 0:
		return c.reader.Next(ctx)
	case !logrecord.Suffices(c.reader, c.unread()):
		return c.nextJoined(ctx)
	}
	rec, err := logrecord.NextIn(ctx, c.reader, c.unread())
	if err == nil {
		c.verified += rec.Total
	}
	return rec, err
}

// nextJoined returns a record that begins in the loan, and ends after it.
func (c *Cursor) nextJoined(ctx context.Context) (*logrecord.Record, error) {
	c.returnLoan()
	if c.joined == nil {
		c.joined = recordBuffers.Get().(*recordBuffer)
	}
	n := c.tail.Copy(c.log, c.joined[:], c.reader.Offset())
	return logrecord.NextIn(ctx, c.reader, c.joined[:n])
}

func (c *Cursor) unread() []byte { return c.loan.Bytes[c.verified:] }

func (c *Cursor) returnLoan() {
	c.loan.returnChecked(c.verified)
	c.verified = 0
}

// Close frees the memory of the Cursor. It does not close the Reader.
func (c *Cursor) Close() {
	c.returnLoan()
	if c.joined != nil {
		recordBuffers.Put(c.joined)
		c.joined = nil
	}
}
