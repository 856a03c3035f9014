// Package badblocks finds and records the ranges of a disk whose content no member could supply, so that reads fail
// there instead of returning wrong data. The manual calls them lost sectors. See docs/internals/design/badblocks.md.
//
// # Guarantees
//
// A missing range stays in the Record, also across a power failure, until its new content is durable.
//
// # Non-guarantees
//
// A Record knows only the bad sectors that a read has met.
package badblocks

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"syscall"

	"mars/internal/storage/extent"
)

// Sizes in bytes.
const (
	Sector = 512  // the smallest part that a disk can lose
	Block  = 4096 // the smallest part that the page cache and snapshots read
	// MaxBytes is the most that one copy can lose. A disk with more bad sectors has failed as a whole.
	MaxBytes = 16 << 20

	longestRead = 1 << 20
)

// ErrTooMuch says that more than MaxBytes cannot be read.
var ErrTooMuch = fmt.Errorf("more than %d MiB cannot be read, so the disk counts as failed: %w", MaxBytes>>20, syscall.EIO)

// Error is the error of a read that needs bad blocks. It wraps EIO.
type Error struct {
	Ranges extent.Ranges // not empty
}

func (e *Error) Error() string {
	return fmt.Sprintf("%d bytes are lost, the first at %d: %v", e.Ranges.Bytes(), e.Ranges[0].Off, syscall.EIO)
}

func (e *Error) Unwrap() error { return syscall.EIO }

// IsLoss reports whether err wraps an *Error.
func IsLoss(err error) bool {
	_, ok := errors.AsType[*Error](err)
	return ok
}

// IsMediumError reports whether err has an error number that a bad sector causes. Direct I/O and file systems with
// checksums have numbers of their own for it.
func IsMediumError(err error) bool {
	return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ENODATA) || errors.Is(err, syscall.EILSEQ) || errors.Is(err, syscall.EBADE)
}

// Blocks returns the blocks that a range touches.
func Blocks(r extent.Range) extent.Range {
	return extent.Between(r.Off&^(Block-1), (r.End()+Block-1)&^(Block-1))
}

// Probe reports whether a range of up to 1 MiB can be read. An error says that this cannot be found out.
type Probe func(extent.Range) (readable bool, err error)

// Find returns the parts of ranges that cannot be read. A disk needs seconds for each failed read, so Find does not
// bisect: it tries a bad sector at most three times, and neighbouring recorded sectors of a block once for all. A probe
// can change the result of recorded.
func Find(ctx context.Context, ranges extent.Ranges, recorded func() State, probe Probe) (extent.Ranges, error) {
	f := finder{probe: probe, recorded: recorded}
	known := recorded().All()
	for _, r := range ranges {
		for part, isKnown := range known.Split(r) {
			sizes := []int64{longestRead, Block, Sector}
			if isKnown || Blocks(part).Len == Block {
				sizes = sizes[1:]
			}
			if err := f.search(ctx, part, sizes); err != nil {
				return nil, err
			}
		}
	}
	return f.found, nil
}

// finder is one call of Find.
type finder struct {
	probe    Probe
	recorded func() State
	found    extent.Ranges
}

// search reads r in parts of the first size, and the parts that fail in the following sizes.
func (f *finder) search(ctx context.Context, r extent.Range, sizes []int64) error {
	for part := range Aligned(r, sizes[0]) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		readable, err := f.probe(part)
		switch {
		case err != nil, readable:
		case part.Off%Sector+part.Len <= Sector, part.Len <= Block && f.recorded().Covers(extent.Ranges{part}):
			err = f.add(part)
		default:
			err = f.search(ctx, part, sizes[1:])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (f *finder) add(r extent.Range) error {
	f.found.Add(r)
	if f.found.Bytes() > MaxBytes {
		return ErrTooMuch
	}
	return nil
}

// Aligned divides r at the multiples of size.
func Aligned(r extent.Range, size int64) iter.Seq[extent.Range] {
	return func(yield func(extent.Range) bool) {
		for off := r.Off; off < r.End(); {
			end := min(off+size-off%size, r.End())
			if !yield(extent.Between(off, end)) {
				return
			}
			off = end
		}
	}
}
