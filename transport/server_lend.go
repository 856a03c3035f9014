package transport

import (
	"fmt"
	"io"
)

// lendingLog is a LogSource that has a part of its log in memory.
type lendingLog interface {
	// Lend returns up to n durable bytes from off on, which stay valid until done is called. If it returns none, ReadAt
	// has to read them, and done is not called. It does not block.
	Lend(off int64, n int) (p []byte, done func())
}

// nextPayload returns at most n bytes from ls.off on, which are valid until done is called. Whatever sends them later
// or in another goroutine has to copy them, as a bundle does.
func (ls *logStream) nextPayload(n int) (p []byte, done func(), err error) {
	if log, ok := ls.src.(lendingLog); ok {
		if p, done := log.Lend(ls.off, n); len(p) > 0 {
			return p, done, nil
		}
	}
	buf := getBuffer(n)
	p = (*buf)[:n]
	if m, err := ls.src.ReadAt(p, ls.off); m < n {
		putBuffer(buf)
		if err == nil || err == io.EOF {
			err = fmt.Errorf("log has %d bytes, but its durable length is %d", ls.off+int64(m), ls.durable)
		}
		return nil, nil, fmt.Errorf("read log at %d: %w", ls.off, err)
	}
	return p, func() { putBuffer(buf) }, nil
}
