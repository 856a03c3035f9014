package scrub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"mars/internal/storage/extent"
	"mars/internal/storage/scrubsums"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/vfs"
	"mars/logfile"
)

// ScanJob describes the scan of one member.
type ScanJob struct {
	FS       vfs.FS
	File     string // the digest file; its directory is created if the parent of that exists
	Token    string // the same on all members, and not predictable: the key of the digests is derived from it
	Snapshot *snapshot.Snapshot
	Only     []extent.Range   // what to scan, the same on all members; it is extended to whole chunks. nil: everything
	Holes    []extent.Range   // of removed volumes, in order, the same on all members; they count as zeroes
	Rate     func() int64     // bytes to read in a second; nil or 0: no limit. It may change at any time
	Progress func(done int64) // called often with the offset before which everything is scanned; may be nil

	// Key selects the digests of version 0.7, for a run that such a primary has begun. It is 0 on all members, or on none.
	Key scrubsums.Key

	// Accept is Engine.AcceptBlocks, for a copy whose content wins. May be nil.
	Accept func(extent.Range) bool

	// HidesHoles is Engine.HidesHoles. The scan reads all of such a disk, also where the snapshot reports zeroes. May be nil.
	HidesHoles func(off, end int64) (length int64, hides bool)
}

// source is the part of a snapshot.Snapshot that a scan uses.
type source interface {
	Extent(off, end int64) (length int64, zero bool, err error)
	ReadDirect(p []byte, off int64) error
	Release(before int64)
}

const (
	readsInFlight = 4               // the disk reads on while digests are computed
	readSize      = 1 << 20         // bytes of one read, or one chunk if that is larger
	syncInterval  = 2 * time.Second // between two syncs of the digest file
)

// Scan reads a snapshot and writes its digest file. It continues a file that has the same token, position and ranges,
// and replaces any other. It releases the part of the snapshot whose digests are durable, so a snapshot serves one Job.
func Scan(ctx context.Context, job ScanJob) (Summary, error) {
	info := job.Snapshot.Info()
	return scan(ctx, job, job.Snapshot, info.At, info.Size)
}

// scan does the work of Scan, on a source that tests can replace.
func scan(ctx context.Context, job ScanJob, src source, at logfile.Position, size int64) (s Summary, err error) {
	h := header{size: size, chunk: scrubsums.ChunkSize(size), at: at, token: derive("token", job.Token)}
	scope := h.wholeChunks(job.Only)
	h.scope = derive("ranges", fmt.Sprint(scope))
	if job.Accept != nil {
		src = accepting{src, job.Accept}
	}
	if job.HidesHoles != nil {
		src = shownHoles{src, job.HidesHoles}
	}
	if len(job.Holes) > 0 {
		h.scope = derive("ranges", fmt.Sprint(scope, job.Holes))
		src = masked{src, job.Holes}
	}
	if job.Key != 0 {
		h.scope = derive("sums", fmt.Sprintf("%x %d", h.scope, job.Key))
	}
	if f, err := openComplete(job.FS, job.File, job.Token); err == nil {
		f.Close()
		if f.header == h {
			return summarize(h, f.trailer), nil
		}
	}
	out, err := openWriter(job.FS, job.File, h)
	if err == nil {
		sc := &digestScanner{header: h, job: job, src: src, out: out}
		if err = sc.run(ctx, scope); err == nil {
			s, err = out.finish()
		}
		err = errors.Join(err, out.file.Close())
	}
	if err != nil {
		return Summary{}, fmt.Errorf("scan the snapshot at %v: %w", at, err)
	}
	return s, nil
}

// wholeChunks returns the chunks of the device that ranges touch, as ranges in order that do not touch each other. nil
// stands for the whole device.
func (h header) wholeChunks(ranges []extent.Range) (list []extent.Range) {
	if ranges == nil {
		return []extent.Range{{Off: 0, Len: h.size}}
	}
	for _, r := range slices.SortedFunc(slices.Values(ranges), func(a, b extent.Range) int { return cmp.Compare(a.Off, b.Off) }) {
		if r.Off < 0 || r.Off >= h.size || r.Len <= 0 {
			continue
		}
		off, end := h.roundDown(r.Off), h.roundUp(r.Off+min(r.Len, h.size-r.Off))
		if n := len(list) - 1; n >= 0 && off <= list[n].End() {
			list[n].Len = max(list[n].Len, end-list[n].Off)
		} else {
			list = append(list, extent.Range{Off: off, Len: end - off})
		}
	}
	return list
}

// roundDown returns the last border of a chunk that is not after off. The end of the device is one.
func (h header) roundDown(off int64) int64 {
	if off >= h.size {
		return h.size
	}
	return off - off%h.chunk
}

// roundUp returns the first border of a chunk that is not before off.
func (h header) roundUp(off int64) int64 { return h.roundDown(off + h.chunk - 1) }

// digestScanner is one call of Scan.
type digestScanner struct {
	header
	job ScanJob
	src source
	out *fileWriter
}

// digestStep is a range of whole chunks that is read at once, or skipped.
type digestStep struct {
	extent.Range
	done    chan struct{} // closed when entries and err are set
	entries []entry
	err     error
}

// run scans the ranges from the progress of the file on, and makes the frames durable.
func (s *digestScanner) run(ctx context.Context, scope []extent.Range) error {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	toRead, inOrder := make(chan *digestStep), make(chan *digestStep, 2*readsInFlight)
	for range readsInFlight {
		wg.Go(func() { s.readSteps(toRead) })
	}
	from := s.out.scanned
	var planErr error
	wg.Go(func() {
		defer close(inOrder)
		defer close(toRead)
		planErr = s.plan(ctx, scope, from, toRead, inOrder)
	})
	s.progress(from)
	lastSync := time.Now()
	for st := range inOrder {
		<-st.done
		if st.err != nil {
			return errors.Join(st.err, s.sync())
		}
		if err := s.out.add(st.entries, st.End()); err != nil {
			return err
		}
		s.progress(st.End())
		if time.Since(lastSync) >= syncInterval {
			if err := s.sync(); err != nil {
				return err
			}
			lastSync = time.Now()
		}
	}
	return errors.Join(planErr, s.sync())
}

func (s *digestScanner) progress(done int64) {
	if s.job.Progress != nil {
		s.job.Progress(done)
	}
}

// sync makes the progress durable, and then releases the snapshot up to there.
func (s *digestScanner) sync() error {
	if err := s.out.sync(); err != nil {
		return err
	}
	s.src.Release(s.out.scanned)
	return nil
}

// accepting is a source that takes the blocks which fail their checksums as they are, unless a member can heal them.
type accepting struct {
	source
	accept func(extent.Range) bool
}

func (a accepting) ReadDirect(p []byte, off int64) error {
	err := a.source.ReadDirect(p, off)
	if errors.Is(err, snapshot.ErrUnreadable) && a.accept(extent.Range{Off: off, Len: int64(len(p))}) {
		return a.source.ReadDirect(p, off)
	}
	return err
}

// shownHoles is a source that has holes only on disks that show them.
type shownHoles struct {
	source
	hides func(off, end int64) (length int64, hides bool)
}

func (s shownHoles) Extent(off, end int64) (length int64, zero bool, err error) {
	length, hides := s.hides(off, end)
	if hides {
		return length, false, nil
	}
	return s.source.Extent(off, off+length)
}

// masked is a source in which the ranges of removed volumes read as zeroes, whatever the member still has there.
type masked struct {
	source
	holes []extent.Range // in order
}

func (m masked) Extent(off, end int64) (length int64, zero bool, err error) {
	for _, h := range m.holes {
		if h.Off <= off && off < h.End() {
			return min(h.End(), end) - off, true, nil
		} else if off < h.Off {
			end = min(end, h.Off)
		}
	}
	return m.source.Extent(off, end)
}

func (m masked) ReadDirect(p []byte, off int64) error {
	err := m.source.ReadDirect(p, off)
	for _, h := range m.holes {
		if from, to := max(h.Off, off), min(h.End(), off+int64(len(p))); from < to {
			clear(p[from-off : to-off])
		}
	}
	return err
}
