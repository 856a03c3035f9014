// Package rescue answers the reads of a primary's clients that its disk cannot answer, from a replica and this node's
// logs, and rewrites such blocks.
package rescue

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"mars/device/internal/disk"
	"mars/device/internal/logio"
	"mars/device/internal/report"
	"mars/device/internal/request"
	"mars/internal/format/extent"
	"mars/internal/format/lineage"
	"mars/internal/format/replicaread"
	"mars/internal/format/volume"
	"mars/logfile"
)

// Config has the parts and settings of a Reader; device.EngineConfig describes the settings.
type Config struct {
	Report   *report.Reporter
	Index    *extent.Index
	Logs     logio.Logs
	Disk     *disk.Disk
	Lineage  *lineage.Tracker
	Replicas replicaread.Source

	IndexLimit   int
	DiskDeadline time.Duration

	Layout     func() volume.Layout
	Unlogged   func() bool                     // emergency mode is on
	Unreadable func() bool                     // the disk fails all reads
	ReadOwn    func(p []byte, off int64) error // from the logs and the disk
	Rewrite    func(ctx context.Context, off, length int64, read func(context.Context, []byte, int64, logfile.Position) error) error
}

// Reader reads the present content of a primary. It is safe for concurrent use.
type Reader struct {
	cfg Config
	ctx context.Context
	rep *report.Reporter
	lag lagIndex

	rescued chan struct{} // wakes Run

	mu       sync.Mutex
	toHeal   extent.Ranges
	findings *replicaread.Defects
	sound    extent.Ranges // parts of findings that were rewritten or found right since
	reported time.Time     // when an error of the disk was reported last
}

// New returns a Reader that works until ctx ends. The caller starts Run.
func New(ctx context.Context, cfg Config) *Reader {
	return &Reader{cfg: cfg, ctx: ctx, rep: cfg.Report, lag: lagIndex{logs: cfg.Logs, limit: cfg.IndexLimit}, rescued: make(chan struct{}, 1)}
}

// blockSize is the unit in which the kernel reads and writes a disk, in bytes.
const blockSize = 4096

var errWrong = errors.New("verify has found the disk wrong there")

// ReadAt fills p with the present content, or fails.
func (r *Reader) ReadAt(p []byte, off int64) error {
	return r.read(p, off, time.Now())
}

func (r *Reader) read(p []byte, off int64, begin time.Time) error {
	span := extent.Range{Off: off, Len: int64(len(p))}
	suspect, wrong := r.Doubts(span)
	var own error
	if !suspect && !(r.cfg.Unreadable() && r.needsDisk(span)) { // an error can take a disk many seconds
		own = r.cfg.ReadOwn(p, off)
		if own == nil {
			return nil
		}
	}
	ctx, cancel := context.WithTimeout(r.ctx, max(r.cfg.DiskDeadline-time.Since(begin), r.cfg.DiskDeadline/3))
	defer cancel()
	err := r.readReplicas(ctx, p, off)
	switch {
	case err == nil:
		r.noteRescue(span, own)
		return nil
	case wrong:
		own = errWrong
	case own == nil || report.IsHang(own): // the disk may be back
		own = r.cfg.ReadOwn(p, off)
		if own == nil {
			return nil
		}
	}
	// The copies can have their bad blocks in different places.
	half := max(off+span.Len/2, off+blockSize)&^(blockSize-1) - off
	if errors.Is(err, syscall.EIO) && half < span.Len && ctx.Err() == nil {
		if err := r.read(p[:half], off, begin); err != nil {
			return err
		}
		return r.read(p[half:], off+half, begin)
	}
	return fmt.Errorf("%w; no replica has the data: %v", own, err)
}

// needsDisk reports whether a part of a range is not in the index.
func (r *Reader) needsDisk(span extent.Range) bool {
	for off := span.Off; off < span.End(); {
		pc := r.cfg.Index.First(off, span.End())
		if pc.Log == nil {
			return true
		}
		off = pc.End()
	}
	return false
}

// Doubts reports whether a read would need a part of the disk that is suspect or wrong; see replicaread.Defects. A nil
// Reader has no doubts.
func (r *Reader) Doubts(span extent.Range) (suspect, wrong bool) {
	if r == nil {
		return false, false
	}
	found := r.cfg.Replicas.Defects()
	if found == nil || !found.Suspect.Overlaps(span) || r.cfg.Unlogged() {
		return false, false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.adopt(found)
	for _, pc := range r.cfg.Index.Lookup(nil, span.Off, span.End()) {
		for part, sound := range r.sound.Split(extent.Range{Off: pc.Off, Len: pc.Len}) {
			if pc.Log == nil && !sound {
				suspect, wrong = suspect || found.Suspect.Overlaps(part), wrong || found.Wrong.Overlaps(part)
			}
		}
	}
	return suspect, wrong
}

// adopt forgets what was sound under other findings. mu is held.
func (r *Reader) adopt(found *replicaread.Defects) {
	if r.findings != found {
		r.findings, r.sound = found, nil
	}
}

// Overwritten notes that a client has replaced ranges, so that the disk is no longer wrong there.
func (r *Reader) Overwritten(ops []request.Op) {
	found := r.cfg.Replicas.Defects()
	if found == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.adopt(found)
	for i := range ops {
		span := extent.Range{Off: ops[i].Off, Len: ops[i].Len}
		if ops[i].Kind == request.OpWrite && found.Wrong.Overlaps(span) && len(r.sound) < maxRanges {
			r.sound.Add(span)
		}
	}
}

// readReplicas fills p without the disk. It asks for all parts at the same time.
func (r *Reader) readReplicas(ctx context.Context, p []byte, off int64) error {
	if r.cfg.Unlogged() {
		return report.ErrDirect
	}
	var wg sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first sync.Once
	var failure error
	for pc := range r.cfg.Layout().Pieces(off, int64(len(p))) {
		if pc.Hole {
			clear(p[pc.Addr-off:][:pc.Len])
			continue
		}
		for part := range (extent.Ranges{{Off: pc.Addr, Len: pc.Len}}).Pieces(replicaread.MaxRead) {
			wg.Go(func() {
				if err := r.readPart(ctx, p[part.Off-off:][:part.Len], part); err != nil {
					first.Do(func() { failure = err; cancel() })
				}
			})
		}
	}
	wg.Wait()
	return failure
}

// attempts is how often a part is asked for. While an answer travels, its replica goes on, and a log can be deleted.
const attempts = 3

func (r *Reader) readPart(ctx context.Context, p []byte, part extent.Range) (err error) {
	for range attempts {
		err = r.cfg.Replicas.Read(ctx, part, func(a replicaread.Answer) error {
			copy(p, a.Data)
			return r.overlay(p, part.Off, a)
		})
		if !errors.Is(err, errNoLog) {
			break
		}
	}
	return err
}
