package disk

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// zeroing is how a disk can make a range read as zeroes.
type zeroing struct {
	punches      bool  // a punched hole frees its space and reads as zeroes; see canPunch
	writesZeroes bool  // the block device has a command for writing zeroes
	granule      int64 // size of the parts that are free and read as zeroes after a discard; 0: not known
	granuleStart int64 // offset of a granule

	imageProbe sync.Once

	noPunch, noRange, noDiscard atomic.Bool // the kernel does not support it
}

// canTrim reports whether this disk gives the space of a range back and reads zeroes there.
func (d *backing) canTrim() bool {
	z := &d.zeroing
	punches := d.canPunch() && !z.noPunch.Load()
	discards := z.granule > 0 && !z.noDiscard.Load()
	return punches || discards
}

// zeroAlign is the alignment of punched holes on block devices, in bytes.
const zeroAlign = 4096

// Bounds of a step, in bytes. While the kernel zeroes a range of a block device, reads that need the disk have to wait.
const (
	minZeroStep  = 1 << 20
	maxSlowStep  = 64 << 20 // if steps take longer than zeroStepTime
	maxZeroStep  = 1 << 30
	zeroStepTime = 10 * time.Millisecond // intended duration of a step
)

// stepper adapts the length of steps to the speed of the disk.
type stepper struct {
	length int64         // of the next step
	last   int64         // of the last step
	took   time.Duration // duration of the last step
}

// finished computes the length of the next step after one of n bytes. If that was slow the next one is shorter, unless
// the duration does not depend on the length: a thin pool takes about as long to free a block as to free a thousand.
func (s *stepper) finished(n int64, took time.Duration) {
	longerButNoSlower := n > s.last && took < s.took*14/10
	shorterButNoFaster := n < s.last && took > s.took*10/14
	fixed := n == s.last || longerButNoSlower || shorterButNoFaster
	switch {
	case took < zeroStepTime/2:
		s.length = min(2*s.length, maxZeroStep)
	case took > 2*zeroStepTime && fixed:
		s.length = max(s.length, min(2*s.length, maxSlowStep))
	case took > 2*zeroStepTime:
		s.length = max(s.length/2, minZeroStep)
	}
	s.last, s.took = n, took
}

// zero makes a range read as zeroes, in steps. If between is not nil, it is called between two steps with the start of
// the next one, and its error ends zero. So does the end of ctx. hole: the space need not stay allocated.
func (d *backing) zero(ctx context.Context, off, length int64, hole bool, between func(at int64) error) error {
	end := off + length
	if err := d.truncated(); err != nil && end > d.Size() {
		return err
	}
	if off < 0 || length < 0 || end > d.Size() {
		return d.errorf("zero disk %s at %d, length %d: beyond its end at %d: %w", d.label, off, length, d.Size(), syscall.ENOSPC)
	}
	started := off
	return d.inSteps(ctx, off, end, hole, func(off, to int64) error {
		err := d.zeroStep(off, to, hole)
		if err == nil {
			err = d.fileRangeBlocking(off, to-off, startWriteOut)
		}
		// Wait until the device has the step before, so that reads and flushes never wait for many steps.
		if err == nil && started < off {
			err = d.fileRangeBlocking(started, off-started, waitWriteOut)
		}
		started = off
		return err
	}, between)
}

// free frees the space of the whole granules in a range, as far as the disk can. It writes no data, so it works on a
// full disk. The caller uses zero for the rest.
func (d *backing) free(ctx context.Context, off, length int64) {
	_ = d.inSteps(ctx, off, off+length, true, func(off, to int64) error { // fails only if ctx ends or the disk hangs
		z := &d.zeroing
		switch {
		case d.fd < 0:
		case d.canPunch():
			if from, to := wholeGranules(off, to, zeroAlign, 0); from < to {
				d.punch(from, to-from)
			}
		case z.granule > 0:
			if from, to := wholeGranules(off, to, z.granule, z.granuleStart); from < to {
				d.discard(from, to-from)
			}
		}
		return nil
	}, nil)
}

// inSteps calls do for consecutive parts of a range, each under the deadline, and between as zero does.
func (d *backing) inSteps(
	ctx context.Context, off, end int64, hole bool, do func(off, to int64) error, between func(at int64) error,
) error {
	for s := (stepper{length: minZeroStep}); off < end; {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		to := end
		if end-off > s.length {
			to = min(end, d.stepEnd(off, s.length, hole))
		}
		begin := time.Now()
		if err := d.writing.Run(func() error { return do(off, to) }); err != nil {
			return err
		}
		s.finished(to-off, time.Since(begin))
		off = to
		if off < end && between != nil {
			if err := between(off); err != nil {
				return err
			}
		}
	}
	return nil
}

// stepEnd is the end of a step of about that length that begins at off. It is a border between granules, because a part
// of one cannot be discarded.
func (d *backing) stepEnd(off, step int64, hole bool) int64 {
	granule, first := int64(zeroAlign), int64(0)
	if z := &d.zeroing; hole && z.granule > 0 {
		granule, first = z.granule, z.granuleStart
	}
	to := off + step
	to -= (to - first) % granule
	if to <= off {
		to += granule
	}
	return to
}

// zeroStep zeroes a range by the cheapest way that works.
func (d *backing) zeroStep(off, end int64, hole bool) error {
	z := &d.zeroing
	if hole && d.canPunch() {
		if done, err := d.zeroGranules(off, end, zeroAlign, 0, hole, d.punch); done || err != nil {
			return err
		}
	}
	if hole && z.granule > 0 {
		if done, err := d.zeroGranules(off, end, z.granule, z.granuleStart, hole, d.discard); done || err != nil {
			return err
		}
	}
	// On a block device without a command for writing zeroes, the kernel would write the whole range.
	if !hole || !d.block || z.writesZeroes {
		if done, err := d.zeroGranules(off, end, zeroAlign, 0, hole, d.zeroRange); done || err != nil {
			return err
		}
	}
	return d.overwrite(off, end, hole)
}

// zeroGranules calls do for the whole granules of a range, and overwrites the rest with zeros. It returns false if
// there are no whole granules, or do is not supported.
func (d *backing) zeroGranules(off, end, granule, first int64, hole bool, do func(off, length int64) bool) (done bool, err error) {
	from, to := wholeGranules(off, end, granule, first)
	if d.fd < 0 || from >= to || !do(from, to-from) {
		return false, nil
	}
	if err := d.overwrite(off, from, hole); err != nil {
		return true, err
	}
	return true, d.overwrite(to, end, hole)
}

// wholeGranules is the part of a range that consists of whole granules; from >= to if there are none.
func wholeGranules(off, end, granule, first int64) (from, to int64) {
	return off + ((first-off)%granule+granule)%granule, end - ((end-first)%granule+granule)%granule
}

func (d *backing) punch(off, length int64) bool {
	d.writes.enter(cachedWrite)
	defer d.writes.leave()
	// On a block device this is the kernel's zero-out without a fallback, never a bare discard.
	return attempt(&d.zeroing.noPunch, func() error {
		return unix.Fallocate(d.fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, off, length)
	})
}

func (d *backing) zeroRange(off, length int64) bool {
	d.writes.enter(cachedWrite)
	defer d.writes.leave()
	return attempt(&d.zeroing.noRange, func() error {
		return unix.Fallocate(d.fd, unix.FALLOC_FL_ZERO_RANGE|unix.FALLOC_FL_KEEP_SIZE, off, length)
	})
}

func (d *backing) discard(off, length int64) bool {
	done := attempt(&d.zeroing.noDiscard, func() error { return blkDiscard(d.fd, off, length) })
	if done {
		// Kernels before 5.15 let a read ahead bring the old content back into the page cache meanwhile.
		_ = unix.Fadvise(d.fd, off, length, unix.FADV_DONTNEED)
	}
	return done
}

// attempt calls do, and reports success. It does not call do again after the kernel has refused it as unsupported.
// After any other error the caller overwrites the range, which fails as well if the disk is broken.
func attempt(unsupported *atomic.Bool, do func() error) bool {
	for !unsupported.Load() {
		err := do()
		switch {
		case err == nil:
			return true
		case errors.Is(err, unix.EINTR):
			continue
		case errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.ENOSYS), errors.Is(err, unix.EINVAL):
			unsupported.Store(true)
		}
		return false
	}
	return false
}

var zeros [256 << 10]byte

// overwrite writes zeros. With skipZeroes it reads first and writes only blocks that are not zero, so that a thin disk
// allocates no space.
func (d *backing) overwrite(off, end int64, skipZeroes bool) error {
	// After a failed flush the page cache may show zeros that are not on the disk.
	skipZeroes = skipZeroes && d.fd >= 0 && d.failedFlushes.Load() == 0
	if !skipZeroes {
		return d.writeZeros(off, end)
	}
	buf := Buffers.Get().(*[MaxRun]byte)
	defer Buffers.Put(buf)
	for off < end {
		p := buf[:min(end-off, MaxRun-off%MaxRun)]
		// The error of such a flush may have gone to another process. So drop clean pages, and read from the disk.
		_ = unix.Fadvise(d.fd, off, int64(len(p)), unix.FADV_DONTNEED)
		if _, err := d.readBlocking(p, off); err != nil {
			return d.writeZeros(off, end) // a write often works where a read has failed
		}
		d.answers.Add(1)
		if err := d.clearBlocks(p, off); err != nil {
			return err
		}
		off += int64(len(p))
	}
	return nil
}

// clearBlocks overwrites the blocks that are not zero. p is the content of the disk at off.
func (d *backing) clearBlocks(p []byte, off int64) error {
	from := int64(-1) // start of the blocks to overwrite; -1: none
	for at, end := off, off+int64(len(p)); at < end; {
		next := min(end, at-at%zeroAlign+zeroAlign)
		if zero := bytes.Equal(p[at-off:next-off], zeros[:next-at]); !zero && from < 0 {
			from = at
		} else if zero && from >= 0 {
			if err := d.writeZeros(from, at); err != nil {
				return err
			}
			from = -1
		}
		at = next
		if at == end && from >= 0 {
			return d.writeZeros(from, end)
		}
	}
	return nil
}

func (d *backing) writeZeros(off, end int64) error {
	var vec [4][]byte
	for off < end {
		bufs, n := vec[:0], int64(0)
		for len(bufs) < len(vec) && off+n < end {
			k := min(int64(len(zeros)), end-off-n)
			bufs = append(bufs, zeros[:k])
			n += k
		}
		if _, err := d.writevBlocking(bufs, off); err != nil {
			return err
		}
		off += n
	}
	return nil
}
