package scrub

import (
	"context"
	"fmt"
	"time"

	"mars/internal/storage/extent"
)

// maxLookahead bounds the range of one question for holes, in bytes, because the snapshot is locked meanwhile.
const maxLookahead = 1 << 30

// plan divides the device from an offset on into steps. It sends all of them to inOrder, and those that are neither
// holes nor outside of scope also to toRead.
func (s *digestScanner) plan(ctx context.Context, scope []extent.Range, off int64, toRead, inOrder chan<- *digestStep) error {
	limit := limiter{rate: s.job.Rate, last: time.Now()}
	var dataEnd int64 // the chunks from off up to here have data
	for off < s.size {
		for len(scope) > 0 && scope[0].End() <= off {
			scope = scope[1:]
		}
		end, read := s.size, false
		switch {
		case len(scope) == 0:
		case off < scope[0].Off:
			end = scope[0].Off
		case off < dataEnd:
			end, read = min(dataEnd, off+max(readSize, s.chunk)), true
		default:
			var err error
			if end, dataEnd, err = s.findData(off, scope[0].End()); err != nil {
				return err
			} else if end == off {
				continue
			}
		}
		st := &digestStep{Range: extent.Range{Off: off, Len: end - off}, done: make(chan struct{})}
		if read {
			if err := limit.wait(ctx, st.Len); err != nil {
				return err
			}
			toRead <- st
		} else {
			close(st.done)
		}
		select {
		case inOrder <- st:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		off = end
	}
	return nil
}

// findData returns the end of the chunks from off on that are holes. If there are none, the chunks up to dataEnd have
// to be read.
func (s *digestScanner) findData(off, end int64) (holeEnd, dataEnd int64, err error) {
	end = min(end, off+maxLookahead)
	n, zero, err := s.src.Extent(off, end)
	if err != nil {
		return 0, 0, fmt.Errorf("look for holes at %d: %w", off, err)
	}
	if zero && s.roundDown(off+n) > off {
		return min(s.roundDown(off+n), end), 0, nil
	}
	return off, min(s.roundUp(off+max(n, 1)), end), nil
}
