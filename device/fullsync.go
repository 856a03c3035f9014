package device

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"mars/device/internal/disk"
	"mars/internal/format/extent"
	"mars/internal/sys/defaults"
	"mars/internal/sys/wait"
	"mars/logfile"
)

const (
	windowJobs       = 8 // windows in work at the same time
	maxStepWindows   = 4 // largest step, in windows
	sparseFactor     = 8 // in an incremental sync, windows are smaller and steps larger by this factor
	maxSpoiledCopies = 3 // copies of a chunk that replay may make invalid before it has to wait
	maxFlushTries    = 5 // flushes of a step before the sync fails

	syncStepTime = time.Second // intended duration of a step
)

// SyncSizes are the sizes of the parts of a full sync, in bytes. 0 means the default.
type SyncSizes struct {
	Chunk  int64 // compared first; at most 1 MiB, which is the default
	Fine   int64 // compared inside a chunk that differs, and copied; also the granule of a DirtyBitmap. Default DefaultGranule
	Window int64 // range of one request for digests. Default 16 MiB
	Step   int64 // smallest range that is flushed and reported at a time. Default 4 MiB
	Region int64 // smallest region of a RegionTracker. Default 4 MiB
}

func (s SyncSizes) withDefaults() SyncSizes {
	return defaults.Fill(s, SyncSizes{Chunk: disk.MaxRun, Fine: DefaultGranule, Window: 16 << 20, Step: 4 << 20})
}

func (s SyncSizes) valid() bool {
	return 0 < s.Fine && s.Fine <= s.Chunk && s.Chunk <= min(s.Window, disk.MaxRun) && s.Step > 0
}

// SyncProgress is the progress of a full sync.
type SyncProgress struct {
	Done            int64            // everything before it is copied
	Same, Different int64            // bytes compared
	End             logfile.Position // latest log end that came with data of the source; zero if nothing was read yet
}

// FullSync makes [from, size) of the disk equal to the source. It compares digests and copies what differs, while
// replay and writeback go on. If these touch a chunk while it is being copied, the copy is dropped and the chunk
// compared again. The disk is flushed before each call of progress, whose Done is where to start again after a failure.
//
// The disk is consistent when replay has passed end (the sync end): the end of the log after the last chunk was read
// from the source.
//
// In an incremental sync, only marks everything that can differ. The rest is not compared, except short ranges between
// two marked ones. Nil compares everything.
func (e *Engine) FullSync(
	ctx context.Context, src SyncSource, only *DirtyBitmap, from, size int64, progress func(SyncProgress),
) (end logfile.Position, err error) {
	if from < 0 || from > size || size > e.Size() {
		return end, fmt.Errorf("sync resource %s: %w: range %d..%d, the device ends at %d",
			e.cfg.Resource, syscall.EINVAL, from, size, e.Size())
	}
	if only == nil {
		from = min(from, e.LostFrom()) // the disk may have been too short, or truncated again, after an interrupted sync
	}
	first := from // the first byte that this sync can write
	if e.unflushed.Len > 0 {
		first = min(from, e.unflushed.Off)
	}
	defer e.diskWriter.EndSync()
	if err := e.diskWriter.BeginSync(first); err != nil {
		return end, fmt.Errorf("sync resource %s: %w", e.cfg.Resource, err)
	}
	s := &syncRun{e: e, src: src, SyncSizes: e.cfg.FullSync, key: newChunkKey()}
	if !e.synced {
		// An earlier marsd can have been killed before it flushed its last step. What looks right now would not be
		// written again, and then no later flush would cover it.
		e.unflushed, e.synced = unflushedRange{extent.Range{Off: from, Len: size - from}, e.disk.Epoch()}, true
	}
	if u := e.unflushed; u.Off+u.Len <= size {
		if err := s.flush(ctx, u); err != nil {
			return end, fmt.Errorf("sync resource %s at %d, where the one before was interrupted: %w", e.cfg.Resource, u.Off, err)
		}
	}
	s.only = only
	step := s.Step // small at first, so that progress is reported soon on a slow line, too
	for off := from; off < size; {
		if next := disk.NextMarked(only, off, size); next > off {
			if off = next; off == size {
				progress(s.progress(off))
				break
			}
		}
		if n := s.skipZeros(ctx, off, size); n > 0 {
			off += n
			progress(s.progress(off))
			continue
		}
		n, begin := min(step, size-off), time.Now()
		if err := s.step(ctx, off, n); err != nil {
			return s.end, fmt.Errorf("sync resource %s at %d: %w", e.cfg.Resource, off, err)
		}
		off += n
		progress(s.progress(off))
		// Large steps save flushes. On a slow line they would hide the progress, and
		// an interruption would cost minutes.
		switch took := time.Since(begin); {
		case took < syncStepTime/2:
			step = min(2*step, s.maxStep())
		case took > 2*syncStepTime:
			step = max(step/2, s.Step)
		}
	}
	if err := e.diskWriter.Synced(from, size); err != nil {
		return s.end, err
	}
	if s.end.Log.IsZero() { // nothing was compared: a read gives the position
		var p [512]byte
		n := min(int64(len(p)), size)
		if err := s.read(ctx, 0, p[:n]); err != nil {
			return s.end, err
		}
	}
	return s.end, nil
}

// syncRun is one call of FullSync.
type syncRun struct {
	SyncSizes
	e               *Engine
	src             SyncSource
	only            *DirtyBitmap // what can differ; nil: everything
	key             []byte       // of the digests
	same, different atomic.Int64
	hasData         atomic.Bool // the present step has found data here or at the source
	dense           atomic.Bool // most of the last chunk differed: the next one is copied without asking for digests

	mu  sync.Mutex
	end logfile.Position
}

// noteEnd records the log end that came with data of the source.
func (s *syncRun) noteEnd(end logfile.Position) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if extent.After(end, s.end) {
		s.end = end
	}
}

func (s *syncRun) progress(done int64) SyncProgress {
	s.mu.Lock()
	defer s.mu.Unlock()
	return SyncProgress{done, s.same.Load(), s.different.Load(), s.end}
}

func (s *syncRun) read(ctx context.Context, off int64, p []byte) error {
	end, err := s.src.Read(ctx, off, p)
	if err == nil {
		s.noteEnd(end)
	}
	return err
}

// digests gets digests from the source and checks their number.
func (s *syncRun) digests(ctx context.Context, off, length, chunk int64) ([][32]byte, error) {
	sums, end, err := s.src.Digests(ctx, s.key, off, length, chunk)
	if err != nil {
		return nil, err
	}
	if want := (length + chunk - 1) / chunk; int64(len(sums)) != want {
		return nil, fmt.Errorf("source sent %d digests for %d chunks", len(sums), want)
	}
	s.noteEnd(end)
	return sums, nil
}

// step syncs a range, flushes the disk, and samples the range for Evidence.
func (s *syncRun) step(ctx context.Context, off, length int64) error {
	s.e.unflushed = unflushedRange{extent.Range{Off: off, Len: length}, s.e.disk.Epoch()}
	s.hasData.Store(s.dense.Load())
	if err := s.windows(ctx, off, length); err != nil {
		return err
	}
	if !s.hasData.Load() {
		s.e.unflushed = unflushedRange{} // nothing was written
		return nil
	}
	if err := s.flush(ctx, s.e.unflushed); err != nil {
		return err
	}
	s.e.rep.SyncWorked()
	return s.e.diskWriter.StepSynced(off, length)
}

// noteDiskError puts an error of this node's disk into the Status: writeback would not report it.
func (s *syncRun) noteDiskError(err error) error {
	if err == nil {
		return nil
	}
	err = disk.DetectFullPool(s.e.disk, err)
	s.e.rep.SyncFailed(err)
	return err
}

// unflushedRange is the range of the present step, which has maybe been written since epoch and not been flushed. It
// outlives an interrupted sync: the next one flushes it first.
type unflushedRange struct {
	extent.Range
	epoch uint64
}

// flush makes a range durable. After a failed flush it copies the range again.
func (s *syncRun) flush(ctx context.Context, u unflushedRange) error {
	for try := 1; u.Len > 0; try++ {
		err := s.e.disk.FlushSince(u.epoch)
		if err == nil {
			break
		}
		if try == maxFlushTries {
			return s.noteDiskError(err)
		}
		// The disk may have lost data that the page cache still shows. So the range is
		// written again without comparing.
		wait.Sleep(ctx, s.e.cfg.RetryMin<<try)
		epoch := s.e.disk.Epoch()
		if err := s.rewrite(ctx, u.Off, u.Len); err != nil {
			return err
		}
		u.epoch = epoch
	}
	s.e.unflushed = unflushedRange{}
	return nil
}

// maxStep is the largest range that is flushed and reported at a time. An incremental sync writes less of it, so its
// steps are larger.
func (s *syncRun) maxStep() int64 {
	if s.only != nil {
		return sparseFactor * maxStepWindows * s.Window
	}
	return maxStepWindows * s.Window
}

// spans returns the windows of a range: the parts that are compared with one request each.
func (s *syncRun) spans(off, length int64) (list []extent.Range) {
	window := s.Window
	if s.only != nil {
		window = max(window/sparseFactor, s.Chunk)
	}
	for at, end := off, off+length; at < end; {
		to := min(at-at%window+window, end)
		if first := disk.NextMarked(s.only, at, to); first < to {
			list = append(list, extent.Range{Off: first, Len: disk.LastMarked(s.only, first, to) - first})
		}
		at = to
	}
	return list
}

// windows syncs a range, several windows at a time.
func (s *syncRun) windows(ctx context.Context, off, length int64) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	spans := make(chan extent.Range)
	var wg sync.WaitGroup
	list := s.spans(off, length)
	for range min(len(list), windowJobs) {
		wg.Go(func() {
			for w := range spans {
				if ctx.Err() != nil {
					continue
				}
				if err := s.window(ctx, w.Off, w.Len); err != nil {
					cancel(err)
				}
			}
		})
	}
	for _, w := range list {
		spans <- w
	}
	close(spans)
	wg.Wait()
	return context.Cause(ctx)
}

// window compares the chunks of a window and copies those that differ.
func (s *syncRun) window(ctx context.Context, off, length int64) error {
	buf := disk.Buffers.Get().(*[disk.MaxRun]byte)
	defer disk.Buffers.Put(buf)
	for s.dense.Load() { // the next chunk probably differs, too
		c := extent.Range{Off: off, Len: min(s.Chunk, length)}
		if err := s.chunk(ctx, c, buf[:]); err != nil {
			return err
		}
		off, length = off+c.Len, length-c.Len
		if length == 0 {
			return nil
		}
	}
	chunks, sums, err := s.beginChunks(ctx, off, length, s.Chunk)
	defer endChunks(chunks)
	if err != nil {
		return err
	}
	for i, f := range chunks {
		equal, err := s.equal(f, sums[i], buf[:])
		if err != nil {
			return err
		}
		if stale := f.End(); equal && !stale {
			s.count(f.Len, true)
		} else if err := s.chunk(ctx, extent.Range{Off: f.Off, Len: f.Len}, buf[:]); err != nil {
			return err
		}
	}
	return nil
}

// beginChunks registers the chunks of a range, and then gets their digests from the source.
func (s *syncRun) beginChunks(ctx context.Context, off, length, chunk int64) ([]*disk.Chunk, [][32]byte, error) {
	var chunks []*disk.Chunk
	for at := off; at < off+length; at += chunk {
		chunks = append(chunks, s.e.diskWriter.BeginChunk(at, min(chunk, off+length-at)))
	}
	sums, err := s.digests(ctx, off, length, chunk)
	return chunks, sums, err
}

func endChunks(chunks []*disk.Chunk) {
	for _, f := range chunks {
		f.End()
	}
}

// equal compares the local content of a chunk with a digest. It uses p as a buffer.
func (s *syncRun) equal(f *disk.Chunk, sum [32]byte, p []byte) (bool, error) {
	if sum == [32]byte{} && s.e.zeros(f.Off, f.Len) == f.Len {
		return true, nil
	}
	s.hasData.Store(true)
	p = p[:f.Len]
	if err := s.e.syncReader.ReadAt(s.e.ctx, p, f.Off); err != nil {
		return false, s.noteDiskError(err)
	}
	return matchesSum(s.key, p, sum)
}

func (s *syncRun) count(n int64, same bool) {
	if same {
		s.same.Add(n)
		s.e.rep.Counters.SyncSame.Add(n)
	} else {
		s.different.Add(n)
		s.e.rep.Counters.SyncDifferent.Add(n)
	}
}

// chunk copies the parts that differ of a chunk that is not equal.
func (s *syncRun) chunk(ctx context.Context, c extent.Range, buf []byte) error {
	if s.dense.Load() {
		different, err := s.copy(ctx, c, buf)
		s.dense.Store(different > c.Len/2)
		return err
	}
	chunks, sums, err := s.beginChunks(ctx, c.Off, c.Len, s.Fine)
	defer endChunks(chunks)
	if err != nil {
		return err
	}
	var todo []extent.Range // to copy; neighbours are joined
	var different int64
	for i, f := range chunks {
		equal, err := s.equal(f, sums[i], buf)
		if err != nil {
			return err
		}
		if equal && !f.End() {
			s.count(f.Len, true)
			continue
		}
		if !equal && sums[i] == [32]byte{} {
			ok, err := f.Write(nil)
			f.End()
			if err != nil {
				return s.noteDiskError(err)
			}
			if ok {
				s.count(f.Len, false)
				continue
			}
		}
		f.End()
		different += f.Len
		if n := len(todo); n > 0 && todo[n-1].Off+todo[n-1].Len == f.Off {
			todo[n-1].Len += f.Len
		} else {
			todo = append(todo, extent.Range{Off: f.Off, Len: f.Len})
		}
	}
	s.dense.Store(different > c.Len/2)
	for _, t := range todo {
		if _, err := s.copy(ctx, t, buf); err != nil {
			return err
		}
	}
	return nil
}

// copy reads a range of at most disk.MaxRun bytes from the source and writes the parts that differ. Parts that replay or
// writeback touched meanwhile are copied again one by one. Zeros do not count as different: digests find the next ones
// without reading them.
func (s *syncRun) copy(ctx context.Context, c extent.Range, buf []byte) (different int64, err error) {
	var chunks []*disk.Chunk
	for at := c.Off; at < c.Off+c.Len; at += s.Fine {
		chunks = append(chunks, s.e.diskWriter.BeginChunk(at, min(s.Fine, c.Off+c.Len-at)))
	}
	defer endChunks(chunks)
	if err := s.read(ctx, c.Off, buf[:c.Len]); err != nil {
		return 0, err
	}
	local := make([]byte, s.Fine)
	for _, f := range chunks {
		ok, wrote, err := s.store(f, buf[f.Off-c.Off:][:f.Len], local[:f.Len], false)
		if err == nil && !ok {
			wrote, err = s.copyWithRetry(ctx, extent.Range{Off: f.Off, Len: f.Len}, false)
		}
		if err != nil {
			return different, err
		}
		s.count(f.Len, !wrote)
		if wrote && !extent.AllZero(buf[f.Off-c.Off:][:f.Len]) {
			different += f.Len
		}
	}
	if different > 0 {
		// The kernel writes this while the next part is read. The flush at the end of the step reports an error.
		_ = s.e.disk.StartWriteOut(c.Off, c.Len)
	}
	return different, nil
}

// store writes p to the disk if the local content differs, or always. It ends the chunk; ok is false if that was
// touched meanwhile.
func (s *syncRun) store(f *disk.Chunk, p, local []byte, always bool) (ok, wrote bool, err error) {
	defer f.End()
	if !always {
		if err := s.e.syncReader.ReadAt(s.e.ctx, local, f.Off); err != nil {
			return false, false, s.noteDiskError(err)
		}
		if string(local) == string(p) {
			return !f.End(), false, nil
		}
	}
	ok, err = f.Write(p)
	return ok, ok, s.noteDiskError(err)
}

// copyWithRetry copies a part until replay and writeback have not touched it meanwhile. After maxSpoiledCopies attempts
// replay has to wait until the part is copied, also between attempts: writeback then runs out of records, and the sync
// comes to an end. Writeback that fails never runs out of them, so its error ends the sync.
func (s *syncRun) copyWithRetry(ctx context.Context, c extent.Range, always bool) (wrote bool, err error) {
	p, local := make([]byte, c.Len), make([]byte, c.Len)
	for try := 0; ctx.Err() == nil; try++ {
		s.e.rep.Counters.SyncRepeated.Add(1)
		if try == maxSpoiledCopies {
			s.e.replay.Turn.Lock()
			defer s.e.replay.Turn.Unlock()
		}
		f := s.e.diskWriter.BeginChunk(c.Off, c.Len)
		if err := s.read(ctx, c.Off, p); err != nil {
			f.End()
			return false, err
		}
		if ok, wrote, err := s.store(f, p, local, always); ok || err != nil {
			return wrote, err
		}
		if err := s.e.wb.Err(); err != nil && try >= maxSpoiledCopies {
			return false, fmt.Errorf("writeback: %w", err)
		}
	}
	return false, context.Cause(ctx)
}

// rewrite copies a range without comparing.
func (s *syncRun) rewrite(ctx context.Context, off, length int64) error {
	for _, w := range s.spans(off, length) {
		for at := w.Off; at < w.Off+w.Len; at += s.Fine {
			if _, err := s.copyWithRetry(ctx, extent.Range{Off: at, Len: min(s.Fine, w.Off+w.Len-at)}, true); err != nil {
				return err
			}
		}
	}
	return nil
}
