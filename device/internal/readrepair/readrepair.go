// Package readrepair keeps a bad sector, a corrupt block or a damaged log record from reaching the application. It reads
// the data from other members, and repairs the local disk or log with it.
package readrepair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"mars/device/internal/disk"
	"mars/device/internal/logio"
	"mars/device/internal/report"
	"mars/internal/format/blockquery"
	"mars/internal/format/lineage"
	"mars/internal/format/volume"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// Config has the parts and settings of a Reader; device.EngineConfig describes the settings.
type Config struct {
	Report   *report.Reporter
	Index    *extent.Index
	Logs     logio.Logs
	Disk     *disk.Disk
	Writer   *disk.Writer
	Lineage  *lineage.Tracker
	Replicas blockquery.ReplicaSource

	IndexLimit   int
	DiskDeadline time.Duration

	Layout     func() volume.Layout
	Unlogged   func() bool                     // emergency mode is on
	Unreadable func() bool                     // the disk fails all reads
	ReadOwn    func(p []byte, off int64) error // from the logs and the disk
	Read       func(p []byte, off int64) error // like the previous field, with ReadDisk after an error of the disk
	Rewrite    func(ctx context.Context, off, length int64, read func(context.Context, []byte, int64, logfile.Position) error) error
}

// Reader reads from replicas. It supplies the current content to the clients of a primary, and the content of bad
// sectors and damaged records to all readers on any member. It is safe for concurrent use.
type Reader struct {
	cfg   Config
	ctx   context.Context
	rep   *report.Reporter
	logs  logio.Logs // with IntactRecord
	lag   lagIndex
	sound intactRanges

	repaired   chan struct{} // wakes Run
	readingLog chan struct{} // holds the one request for a log, which a second one would supersede

	mu       sync.Mutex
	toRepair extent.Ranges
	reported time.Time // when an error of the disk was reported last
}

// New returns a Reader that works until ctx ends. The caller starts Run.
func New(ctx context.Context, cfg Config) *Reader {
	r := &Reader{cfg: cfg, ctx: ctx, rep: cfg.Report, logs: cfg.Logs, repaired: make(chan struct{}, 1), readingLog: make(chan struct{}, 1)}
	r.logs.Spare = r.IntactRecord
	r.lag = lagIndex{logs: r.logs, limit: cfg.IndexLimit}
	r.sound.load(cfg.Replicas.RepairedFile())
	cfg.Index.KeepOutline()
	return r
}

// gracePeriod is how long replicas are waited for at least.
func (r *Reader) gracePeriod() time.Duration { return r.cfg.DiskDeadline / 3 }

var errWrong = errors.New("a scrub has found wrong data there")

// ReadAt fills p with the present content of a primary, or fails. It also works while the disk has failed or is wrong.
func (r *Reader) ReadAt(p []byte, off int64) error {
	return r.read(p, off, time.Now())
}

func (r *Reader) read(p []byte, off int64, begin time.Time) error {
	span := extent.Range{Off: off, Len: int64(len(p))}
	suspect, wrong := r.Doubts(span)
	// A read of a lost sector probably fails, so its only attempt is the one that also gets single sectors from replicas.
	lastAttempt := !suspect && r.needsBadBlocks(span)
	readHere := r.cfg.ReadOwn
	if lastAttempt {
		readHere = r.cfg.Read
	}
	var own error
	if !suspect && !(r.cfg.Unreadable() && r.needsDisk(span)) { // an error can take a disk many seconds
		own = readHere(p, off)
		if own == nil {
			return nil
		}
	}
	// A member's word alone does not overrule a checksum.
	if disk.IsMismatch(own) && r.canHelp(own) {
		if lastAttempt {
			return own
		}
		return r.cfg.Read(p, off)
	}
	ctx, cancel := context.WithTimeout(r.ctx, max(r.cfg.DiskDeadline-time.Since(begin), r.gracePeriod()))
	defer cancel()
	err := r.readReplicas(ctx, p, off)
	switch {
	case err == nil:
		r.noteReadRepair(span, own)
		return nil
	case wrong:
		own = errWrong
	case own == nil || report.IsHang(own): // the disk may be back
		own = r.cfg.ReadOwn(p, off)
		if own == nil {
			return nil
		}
	case lastAttempt:
		return own
	}
	// The copies can have their bad blocks in different places.
	half := max(off+span.Len/2, off+disk.BlockSize)&^(disk.BlockSize-1) - off
	if errors.Is(err, syscall.EIO) && half < span.Len && ctx.Err() == nil {
		if err := r.read(p[:half], off, begin); err != nil {
			return err
		}
		return r.read(p[half:], off+half, begin)
	}
	// The range can lie beside the bad sector of its block.
	if report.IsMediumError(own) && ctx.Err() == nil && !r.cfg.Unreadable() && r.cfg.Read(p, off) == nil {
		return nil
	}
	return fmt.Errorf("%w; no replica has the data: %v", own, err)
}

// needsBadBlocks reports whether a range needs a recorded bad block that this disk cannot read, and that the index does
// not cover.
func (r *Reader) needsBadBlocks(span extent.Range) bool {
	bad := r.cfg.Disk.BadBlocks().Unreadable
	if !bad.Overlaps(span) {
		return false
	}
	return slices.ContainsFunc(bad.Intersect(extent.Ranges{span}), r.needsDisk)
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

// Doubts reports whether a read would need a part of the disk that is suspect or wrong; see blockquery.Defects. A nil
// Reader has no doubts.
func (r *Reader) Doubts(span extent.Range) (suspect, wrong bool) {
	if r == nil {
		return false, false
	}
	found := r.cfg.Replicas.Defects()
	if found == nil || !found.Suspect.Overlaps(span) || r.cfg.Unlogged() {
		return false, false
	}
	for _, pc := range r.cfg.Index.Lookup(nil, span.Off, span.End()) {
		for part, sound := range r.sound.of(found).Split(pc.Range()) {
			if pc.Log == nil && !sound {
				suspect, wrong = suspect || found.Suspect.Overlaps(part), wrong || found.Wrong.Overlaps(part)
			}
		}
	}
	return suspect, wrong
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
		for part := range (extent.Ranges{{Off: pc.Addr, Len: pc.Len}}).Pieces(blockquery.MaxRead) {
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

func (r *Reader) readPart(ctx context.Context, p []byte, part extent.Range) error {
	return r.ask(ctx, blockquery.Request{Range: part}, func(a blockquery.Answer) error {
		copy(p, a.Data)
		if err := r.overlay(p, part.Off, a); err != nil || a.Checked {
			return err
		}
		return r.checkPresent(p, part)
	})
}

// attempts is how often a part is asked for. While an answer is in flight, the replica goes on replaying, a log can be
// deleted, and a block can get another checksum.
const attempts = 3

// ask calls blockquery.ReplicaSource.Read, with several attempts.
func (r *Reader) ask(ctx context.Context, q blockquery.Request, use func(blockquery.Answer) error) (err error) {
	for range attempts {
		err = r.cfg.Replicas.Read(ctx, q, use)
		if !errors.Is(err, errNoLog) && !disk.IsMismatch(err) {
			break
		}
	}
	return err
}
