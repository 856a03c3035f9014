package readrepair

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"mars/device/internal/logio"
	"mars/internal/storage/extent"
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
	extent.Section
	index *extent.Index
}

// dropBefore drops the segments that a replica at a position has passed.
func (x *lagIndex) dropBefore(first logfile.Position) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.segments = slices.DeleteFunc(x.segments, func(s *segment) bool { return extent.After(first, s.index.End()) })
}

// lookup is a finder that can add the pieces of adjacent records. size is that of the device.
func (x *lagIndex) lookup(ctx context.Context, rest extent.Section, r extent.Range, size int64) (pieces []extent.Piece, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for rest.Start < rest.End {
		s, err := x.segmentAt(ctx, rest, size)
		if err != nil {
			return nil, err
		}
		pieces = append(pieces, s.index.Lookup(nil, r.Off, r.End())...)
		rest.Start = s.End
		x.mu.Unlock() // the answer of a replica with less lag need not wait for the whole scan
		x.mu.Lock()
	}
	return pieces, nil
}

// segmentAt returns a segment that has the first record of want.
func (x *lagIndex) segmentAt(ctx context.Context, want extent.Section, size int64) (*segment, error) {
	var open *segment
	held := 0
	most := x.limit / minSegments
	for _, s := range x.segments {
		extents := s.index.Stats().Extents
		held += extents
		switch {
		case s.Log != want.Log:
		case s.Start <= want.Start && want.Start < s.End:
			return s, nil
		case s.Start > want.Start:
			want.End = min(want.End, s.Start)
		case s.End == want.Start && extents < most:
			open = s
		}
	}
	if open == nil {
		from := logfile.Position{Log: want.Log, Offset: want.Start}
		open = &segment{extent.Section{Log: want.Log, Start: want.Start, End: want.Start}, extent.NewIndex(from, extent.Limits{})}
		if held < x.limit {
			x.segments = append(x.segments, open)
		}
	}
	return open, x.extend(ctx, open, want.End, most, size)
}

var errSegmentFull = errors.New("the segment is full")

// extend adds the records up to end to a segment, until it has most extents.
func (x *lagIndex) extend(ctx context.Context, s *segment, end int64, most int, size int64) error {
	err := x.logs.Scan(ctx, s.Log, s.End, end, size, func(rec *logfile.Record) error {
		ext, err := extent.FromRecord(rec, s.Log)
		if err != nil {
			return err
		}
		s.End = rec.End()
		s.index.Add(ext, "", s.End)
		if s.index.Stats().Extents >= most {
			return errSegmentFull
		}
		return nil
	})
	switch {
	case errors.Is(err, errSegmentFull):
		return nil
	case err == nil && s.End < end:
		return fmt.Errorf("%s ends at %d, before %d", s.Log, s.End, end)
	}
	return err
}

// free drops all segments.
func (x *lagIndex) free() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.segments = nil
}
