package snapshot

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"syscall"

	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
	"mars/internal/storage/timeline"
	"mars/internal/sys/vfs"
	"mars/internal/sys/window"
)

// The receiver of a transfer copies the files of the sender with their checksums, so a damaged block stays detectable.
// The requests of all files share one window.

// fileCopy is a block file that a transfer copies.
type fileCopy struct {
	*blockFile
	suffix string
	end    int64     // its length on the sender
	snap   *Snapshot // whose scratch file it is; nil for a delta
}

// copyAll makes all new files durable. The copy needs the network and the comparison the disks, so both run at once.
func (t *transfer) copyAll(ctx context.Context, deltas []*delta, list []*Snapshot, segments map[uint64]timeline.Segment) error {
	copied, last := deltas[:len(deltas)-1], deltas[len(deltas)-1]
	var files []fileCopy
	add := func(f fileCopy) {
		f.end = max(f.dataStart, t.offer.Lengths[fileName(t.former[f.id], f.suffix)])
		t.total, files = t.total+f.end-f.dataStart, append(files, f)
	}
	for _, snap := range list { // first, because clients can write to them
		if snap.scratch != nil {
			add(fileCopy{blockFile: snap.scratch.file, suffix: newSuffix, snap: snap})
		}
	}
	for _, p := range copied {
		add(fileCopy{blockFile: p.file, suffix: oldSuffix})
	}
	for _, seg := range segments {
		t.total += seg.Length()
	}
	if err := t.checkRoom(t.total); err != nil {
		return err
	}
	if err := t.create(last.file); err != nil {
		return err
	}
	t.total += last.Size
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var comparing sync.WaitGroup
	comparing.Go(func() {
		if err := t.connect(ctx, last.file, t.former[last.ID]); err != nil {
			cancel(err)
		}
	})
	if err := t.copyFiles(ctx, files, segments, list); err != nil {
		cancel(err)
	}
	comparing.Wait()
	return context.Cause(ctx)
}

// copyFiles copies the tables of the block files, then the parts that these name, and the retained logs.
func (t *transfer) copyFiles(ctx context.Context, files []fileCopy, segments map[uint64]timeline.Segment, list []*Snapshot) error {
	err := t.withCopier(ctx, func(c *copier) (err error) {
		for i := 0; i < len(files) && err == nil; i++ {
			err = c.copyTable(files[i])
		}
		return err
	})
	if err != nil {
		return err
	}
	return t.withCopier(ctx, func(c *copier) (err error) {
		for i := 0; i < len(files) && err == nil; i++ {
			err = c.copyBlocks(ctx, files[i])
		}
		for ids := slices.Sorted(maps.Keys(segments)); len(ids) > 0 && err == nil; ids = ids[1:] {
			err = c.copySegment(segments[ids[0]], list)
		}
		return err
	})
}

// A copier begins a flush after flushBytes, and waits if maxFlushes are unfinished. That bounds the dirty pages.
const (
	flushBytes = 32 << 20
	maxFlushes = 4
)

// copier fetches ranges in a window, and flushes its files beside that.
type copier struct {
	*transfer
	requests *window.Queue
	flushes  *window.Window // the commits of requests start its jobs
	dirty    int64          // bytes since the last flush has begun
	logs     sync.Map       // the keys are the *timeline.SegmentFile that are open
}

// withCopier returns when the requests of produce and their flushes have ended.
func (t *transfer) withCopier(ctx context.Context, produce func(*copier) error) error {
	c := &copier{transfer: t, flushes: window.New(ctx, nil, maxFlushes)}
	err := window.Run(ctx, t.Budget, window.MaxJobs, t.Pause, func(q *window.Queue) error {
		c.requests = q
		return produce(c)
	})
	flushErr := c.flushes.Wait()
	for f := range c.logs.Range {
		_ = f.(*timeline.SegmentFile).Close() // the transfer has failed
	}
	return cmp.Or(err, flushErr)
}

// fetch asks for any number of ranges. Later it passes them to write in order, and calls flush after each flushBytes.
func (c *copier) fetch(r request, write func(data []byte, off int64) error, flush func() error) error {
	for ranges := range inRequests(r.Ranges) {
		length := totalLength(ranges)
		ask := func(ctx context.Context) ([]byte, error) {
			return c.ask(ctx, request{Kind: r.Kind, ID: r.ID, Ranges: ranges})
		}
		commit := func(data []byte) error {
			if int64(len(data)) != length {
				return fmt.Errorf("%w: the old replica has sent %d bytes instead of %d", syscall.EPROTO, len(data), length)
			}
			err := c.checkRoom(length)
			for rest := ranges; len(rest) > 0 && err == nil; rest = rest[1:] {
				off, n := rest[0][0], rest[0][1]
				err = write(data[:n], off)
				data = data[n:]
			}
			c.dirty += length
			if err != nil || c.dirty < flushBytes {
				return err
			}
			return c.startFlush(flush)
		}
		if err := c.requests.Go(window.Request{Bytes: length, Fetch: ask, Commit: commit}); err != nil {
			return err
		}
	}
	return nil
}

func (c *copier) startFlush(flush func() error) error {
	c.dirty = 0
	return c.flushes.Go(window.Job{Commit: flush})
}

// finish calls flush when all earlier requests are written.
func (c *copier) finish(flush func() error) error {
	return c.requests.Go(window.Request{Commit: func([]byte) error { return c.startFlush(flush) }})
}

// copyTable creates a file, and copies its table if it has one. Empty pages stay holes.
func (c *copier) copyTable(f fileCopy) error {
	if err := c.create(f.blockFile); err != nil || f.list != nil {
		return err
	}
	return c.fetch(request{Kind: f.suffix, ID: c.former[f.id], Ranges: []byteRange{f.tableRange()}}, func(data []byte, off int64) (err error) {
		for at := 0; at < len(data) && err == nil; at += blockSize {
			if page := data[at:min(at+blockSize, len(data))]; !extent.AllZero(page) {
				_, err = f.file.WriteAt(page, off+int64(at))
			}
		}
		return err
	}, f.file.Datasync)
}

// copyBlocks copies the map and the slots of a file that has its table.
func (c *copier) copyBlocks(ctx context.Context, f fileCopy) error {
	used, err := f.usedRanges(f.end)
	if err != nil {
		return err
	}
	err = c.fetch(request{Kind: f.suffix, ID: c.former[f.id], Ranges: used}, func(data []byte, off int64) error {
		_, err := f.file.WriteAt(data, off)
		if off+int64(len(data)) > f.dataStart {
			vfs.StartWriteOut(f.file, off, len(data))
		}
		c.advance(int64(len(data)))
		return err
	}, f.file.Datasync)
	if err != nil {
		return err
	}
	return c.finish(func() error {
		if err := c.complete(ctx, f.blockFile); err != nil || f.snap == nil {
			return err
		}
		f.sums.open()
		return c.checkScratch(f.snap)
	})
}

// checkScratch returns an error if a snapshot was written while its scratch file was copied.
func (t *transfer) checkScratch(snap *Snapshot) error {
	if digest, err := snap.scratch.file.digest(); digest != t.offer.Scratch[snap.Info().Name] {
		return cmp.Or(err, errChanged)
	}
	return nil
}

// copySegment copies a retained log. A base snapshot that ends earlier here than on the sender gets the time of its
// last record.
func (c *copier) copySegment(seg timeline.Segment, list []*Snapshot) error {
	files := c.Store.window.files()
	f, err := files.Create(timeline.Segment{ID: seg.ID, Dir: seg.Dir, Log: seg.Log, Start: seg.Start, End: seg.Start, Size: seg.Size})
	if err != nil {
		return err
	}
	c.segments = append(c.segments, files.Path(seg))
	c.logs.Store(f, nil)
	err = c.fetch(request{Kind: askLog, ID: c.former[seg.ID], Ranges: []byteRange{{seg.Start, seg.Length()}}}, func(data []byte, off int64) error {
		c.advance(int64(len(data)))
		return f.Put(data, off)
	}, f.Flush)
	if err != nil {
		return err
	}
	return c.finish(func() error {
		for _, snap := range list {
			if n := len(snap.window.Log); snap.isPoint() && n > 0 && snap.window.Log[n-1].ID == seg.ID {
				snap.window.Log[n-1].Last, _ = logrecord.StampAt(f, snap.window.Log[n-1].End-1)
			}
		}
		c.logs.Delete(f)
		flushErr := f.Flush()
		extendErr := f.Extend(f, seg.End)
		closeErr := f.Close()
		return cmp.Or(flushErr, extendErr, closeErr)
	})
}
