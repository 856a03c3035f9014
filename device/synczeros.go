package device

import (
	"context"

	"mars/logfile"
)

// ZeroSource is a SyncSource that knows where its device has only zeros, so that a full sync need not compare these
// ranges.
type ZeroSource interface {
	// Zeros returns how many bytes from off on, at most length, are known to be zero. The end of the log is as for
	// SyncSource.
	Zeros(ctx context.Context, off, length int64) (n int64, end logfile.Position, err error)
}

// skipZeros returns how many bytes from off on are known to be zero at the source and here. They need no comparison.
func (s *syncRun) skipZeros(ctx context.Context, off, size int64) int64 {
	src, ok := s.src.(ZeroSource)
	if !ok || s.only != nil || s.hasData.Load() {
		return 0
	}
	n, _ := s.commonZeros(ctx, src, off, size-off)
	if off+n < size {
		n -= n % s.Fine
	}
	if n < s.Step && off+n < size {
		return 0 // a normal step costs less
	}
	// The range is known only now. Register it, and look at both sides again.
	f := s.e.diskWriter.BeginChunk(off, n)
	defer f.End()
	again, end := s.commonZeros(ctx, src, off, n)
	if again < n || f.End() {
		return 0
	}
	s.noteEnd(end)
	s.count(n, true)
	return n
}

// commonZeros returns how many bytes from off on are zero at the source and here. An error counts as 0: then the range is
// compared.
func (s *syncRun) commonZeros(ctx context.Context, src ZeroSource, off, length int64) (n int64, end logfile.Position) {
	n, end, err := src.Zeros(ctx, off, length)
	if err != nil {
		return 0, end
	}
	return s.e.zeros(off, min(n, length)), end
}
