package disk

import (
	"errors"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"mars/internal/format/volume"
	"mars/internal/storage/extent"
	"mars/internal/sys/linux"
)

// Run is one write of a batch.
type Run struct {
	Data    []byte // it can bypass the page cache only if it begins at a multiple of BlockSize in memory
	Off     int64
	Written bool  // set by the write
	Err     error // set if the batch has ended at this run
}

// Range returns the range that the run writes.
func (r *Run) Range() extent.Range { return extent.Range{Off: r.Off, Len: int64(len(r.Data))} }

// spanOf returns the range from the first to the last of some runs in device order.
func spanOf(runs []Run) extent.Range {
	return extent.Between(runs[0].Off, runs[len(runs)-1].Range().End())
}

// WriteBatch writes several runs in device order. It stops at the first error, and writes nothing unless all runs lie
// in one part of a volume. With checksums it leaves out those that cut a block. The caller writes the remaining ones
// singly.
func (c Cycle) WriteBatch(runs []Run) {
	d := c.w.dev
	for _, r := range runs {
		c.w.filter.beginWriteback(r.Off, int64(len(r.Data)))
	}
	defer func() {
		for _, r := range runs {
			if r.Written {
				d.badBlocks.Written(r.Range())
			}
			c.w.filter.endWriteback(r.Off, int64(len(r.Data)))
		}
	}()
	for i, r := range runs {
		d.emptyTracker().writing(r.Off, int64(len(r.Data)))
		if err := d.badBlocks.BeforeWrite(r.Range()); err != nil {
			runs[i].Err = err
			return
		}
	}
	d.sums.Load().followBatch(runs, func(runs []Run) {
		span := spanOf(runs)
		_ = d.eachDisk(span.Off, span.Len, func(b *backing, p volume.Piece) error { // Write reports a wrong range
			if p.Len == span.Len {
				batch{disk: b, runs: runs, shift: p.Off - p.Addr}.write()
			}
			return nil
		})
	})
}

// writeRun writes a batch of one run.
func (d *backing) writeRun(p []byte, off int64) (int, error) {
	runs := []Run{{Data: p, Off: off}}
	batch{disk: d, runs: runs}.write()
	if err := runs[0].Err; err != nil {
		return 0, err
	}
	return len(p), nil
}

// batch has runs for one disk. Its methods that return ok have set the error of a run if that is false.
type batch struct {
	disk  *backing
	runs  []Run
	shift int64 // from the offset of a run to that on the disk
}

// minDirectRuns is the least number of small runs for which direct I/O is cheaper than the page cache.
const minDirectRuns = 12

// write is one call for the watchdog, which does not return while the disk hangs.
func (b batch) write() {
	call, err := b.disk.writing.Begin()
	if err != nil {
		b.runs[0].Err = err
		return
	}
	defer b.disk.writing.End(call)
	if ok := b.writeDirect(); ok {
		b.writeCached()
	}
}

// gainsByDirectWrites reports whether direct writes to a disk are both safe and fast. btrfs turns them into cached ones,
// and waits for each. Other file systems, such as NFS and FUSE, do not promise that their page cache follows them.
func gainsByDirectWrites(fd int, block bool) bool {
	return block || isOn(fd, unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC)
}

// directRuns returns the runs that should bypass the page cache. A small one whose range is cached does not: clients
// read there, and the kernel would drop its neighbours, too.
func (b batch) directRuns() (large, small []*Run) {
	d := b.disk
	if d.account == nil || !d.gainsDirect {
		return nil, nil
	}
	wantsSmall := len(b.runs) >= minDirectRuns
	noneCached := wantsSmall && b.spanIsUncached()
	for i := range b.runs {
		r := &b.runs[i]
		switch {
		case !isAligned(r.Off+b.shift, len(r.Data)):
		case len(r.Data) >= minDirectWrite:
			large = append(large, r)
		case d.reachesEndOfImage(r.Range().End() + b.shift):
		case noneCached, wantsSmall && d.uncached(r.Off+b.shift, len(r.Data)):
			small = append(small, r)
		}
	}
	if len(small) < minDirectRuns {
		return large, nil
	}
	return large, small[:min(len(small), linux.AIODepth)]
}

// maxCheckedSpan bounds the range of spanIsUncached in bytes, because the kernel visits each cached page in it.
const maxCheckedSpan = 4 << 20

// spanIsUncached reports whether one system call shows that no run is cached.
func (b batch) spanIsUncached() bool {
	span := spanOf(b.runs)
	return span.Len <= maxCheckedSpan && b.disk.uncached(span.Off+b.shift, int(span.Len))
}

// writeDirect writes the directRuns, as far as the kernel takes them.
func (b batch) writeDirect() (ok bool) {
	large, small := b.directRuns()
	if large == nil && small == nil {
		return true
	}
	f := b.disk.direct.open(b.disk.fd)
	if f == nil {
		return true
	}
	b.disk.writes.enter(directWrite)
	defer b.disk.writes.leave()
	for _, r := range large {
		if !b.checkEnd(r) {
			return false
		}
		n, err := f.WriteAt(r.Data, r.Off+b.shift)
		if errors.Is(err, syscall.EINVAL) {
			continue
		}
		b.disk.account.CountDirect(n)
		if !b.noteResult(r, n, err) {
			return false
		}
	}
	if small == nil {
		return true
	}
	if !b.checkEnd(small[len(small)-1]) {
		return false
	}
	b.writeTogether(int(f.Fd()), small)
	return true
}

// progressInterval is the most by which the watchdog learns late that a write of a batch has completed.
const progressInterval = 50 * time.Millisecond

// writeTogether starts direct writes with one system call, and waits for all. writeCached repeats those that fail.
func (b batch) writeTogether(fd int, runs []*Run) {
	queue := linux.TakeAIOQueue()
	if queue == nil {
		return
	}
	defer queue.Release()
	requests := make([]linux.AIORequest, len(runs))
	for i, r := range runs {
		requests[i] = linux.AIORequest{Slot: i, Data: r.Data, Off: r.Off + b.shift}
	}
	for left := queue.Submit(linux.AIOWrite, fd, requests); left > 0; {
		for _, result := range queue.Wait(left, progressInterval) {
			r := runs[result.Slot]
			r.Written = result.Bytes == int64(len(r.Data)) && !b.hasStalePages(r)
			if r.Written {
				b.disk.account.CountDirect(len(r.Data))
			}
			b.disk.answers.Add(1)
			left--
		}
	}
}

// hasStalePages reports whether a read ahead may have cached the old content of a run during its asynchronous write. A
// file system drops such pages, but a block device does not.
func (b batch) hasStalePages(r *Run) bool {
	return b.disk.block && !b.disk.uncached(r.Off+b.shift, len(r.Data))
}

// writeCached writes all runs that are left.
func (b batch) writeCached() {
	if !slices.ContainsFunc(b.runs, func(r Run) bool { return !r.Written }) {
		return
	}
	b.disk.writes.enter(cachedWrite)
	defer b.disk.writes.leave()
	for i := range b.runs {
		r := &b.runs[i]
		if r.Written {
			continue
		}
		if !b.checkEnd(r) {
			return
		}
		n, err := b.disk.file.WriteAt(r.Data, r.Off+b.shift)
		b.disk.account.Add(r.Off+b.shift, int64(n))
		if !b.noteResult(r, n, err) {
			return
		}
	}
}

// checkEnd refuses a system call whose last run ends beyond the disk. Each call needs this check: a write would grow an
// image that was truncated during the previous one, and the lost part would read as zeroes.
func (b batch) checkEnd(last *Run) (ok bool) {
	last.Err = b.disk.checkWrite(last.Off+b.shift, len(last.Data))
	return last.Err == nil
}

func (b batch) noteResult(r *Run, n int, err error) (ok bool) {
	_, r.Err = b.disk.writeResult(n, err, r.Off+b.shift, len(r.Data))
	r.Written = r.Err == nil
	return r.Written
}
