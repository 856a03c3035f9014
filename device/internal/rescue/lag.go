package rescue

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"mars/device/internal/logio"
	"mars/internal/format/extent"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// lagIndex indexes the records that the disk has and a replica lacks, so that their logs are scanned only once. It
// consists of segments, which are dropped when the replica has passed them.
type lagIndex struct {
	logs  logio.Logs
	limit int // of extents; records beyond it are scanned for each read

	mu       wait.Mutex
	segments []*segment
}

// minSegments is into how many segments a full lagIndex is divided.
const minSegments = 16

type segment struct {
	section
	index *extent.Index
}

// lookup returns the pieces of the records of path that overlap a range, older ones first. It can add those of adjacent
// records. size is that of the device.
func (x *lagIndex) lookup(ctx context.Context, path []section, r extent.Range, size int64) (pieces []extent.Piece, err error) {
	if len(path) == 0 {
		return nil, nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	first := logfile.Position{Log: path[0].log, Offset: path[0].start}
	x.segments = slices.DeleteFunc(x.segments, func(s *segment) bool { return extent.After(first, s.index.End()) })
	for _, rest := range path {
		for rest.start < rest.end {
			s, err := x.segmentAt(ctx, rest, size)
			if err != nil {
				return nil, err
			}
			pieces, rest.start = append(pieces, s.index.Lookup(nil, r.Off, r.End())...), s.end
			x.mu.Unlock() // the answer of a replica with less lag need not wait for the whole scan
			x.mu.Lock()
		}
	}
	return pieces, nil
}

// segmentAt returns a segment that has the first record of want.
func (x *lagIndex) segmentAt(ctx context.Context, want section, size int64) (*segment, error) {
	var open *segment
	held := 0
	most := x.limit / minSegments
	for _, s := range x.segments {
		extents := s.index.Stats().Extents
		held += extents
		switch {
		case s.log != want.log:
		case s.start <= want.start && want.start < s.end:
			return s, nil
		case s.start > want.start:
			want.end = min(want.end, s.start)
		case s.end == want.start && extents < most:
			open = s
		}
	}
	if open == nil {
		from := logfile.Position{Log: want.log, Offset: want.start}
		open = &segment{section{want.log, want.start, want.start}, extent.NewIndex(from, extent.Limits{})}
		if held < x.limit {
			x.segments = append(x.segments, open)
		}
	}
	return open, x.extend(ctx, open, want.end, most, size)
}

var errSegmentFull = errors.New("the segment is full")

// extend adds the records up to end to a segment, until it has most extents.
func (x *lagIndex) extend(ctx context.Context, s *segment, end int64, most int, size int64) error {
	err := x.logs.Scan(ctx, s.log, s.end, end, size, func(rec *logfile.Record) error {
		ext, err := extent.FromRecord(rec, s.log)
		if err != nil {
			return err
		}
		s.end = rec.End()
		s.index.Add(ext, "", s.end)
		if s.index.Stats().Extents >= most {
			return errSegmentFull
		}
		return nil
	})
	switch {
	case errors.Is(err, errSegmentFull):
		return nil
	case err == nil && s.end < end:
		return fmt.Errorf("%s ends at %d, before %d", s.log, s.end, end)
	}
	return err
}

// free drops all segments.
func (x *lagIndex) free() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.segments = nil
}
