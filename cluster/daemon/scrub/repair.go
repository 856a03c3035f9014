package scrub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/repair"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/extent"
	"mars/internal/sys/wait"
	"mars/internal/sys/window"
	"mars/logfile"
)

const (
	repairPiece = 16 << 20 // bytes of the longest piece of a plan
	repairJob   = 1 << 20  // bytes that one job of the window reads and logs
	// repairDepth leaves half of the node's budget to other transfers, because the jobs stay during an outage.
	repairDepth = 32
)

// piece is a part of a difference.
type piece struct {
	extent.Range
	from      []string           // see sources
	others    []string           // the other members that can read it
	contested bool               // it has no majority of verified copies, so the log decides first; see divide
	damaged   bool               // a member cannot read all of it
	logged    logfile.SectorSums // if it is contested: the last writes, from the start of its repair on
}

// planRepair divides the differences into pieces. node is the primary, and l its layout.
func planRepair(order schema.VerifyOrder, node string, l volume.Layout, c census, diffs differences) iter.Seq[piece] {
	return func(yield func(piece) bool) {
		for d := range diffs {
			p := piece{from: sources(order, node, c.names(), d), damaged: len(d.Unreadable) > 0}
			p.others = slices.DeleteFunc(c.names(), func(m string) bool { return slices.Contains(p.from, m) || slices.Contains(d.Unreadable, m) })
			p.contested = len(d.Good) == 0 && order.Mode != schema.VerifyForce
			for _, s := range withoutHoles(l, d.Range) { // a member can still have a disk there
				for off := s.Off; off < s.End(); off += repairPiece {
					p.Range = extent.Between(off, min(off+repairPiece, s.End()))
					if !yield(p) {
						return
					}
				}
			}
		}
	}
}

// contested yields the ranges of the contested pieces, in groups of up to logfile.MaxLastWrite.
func contested(pieces iter.Seq[piece]) iter.Seq[[]extent.Range] {
	return func(yield func([]extent.Range) bool) {
		var group []extent.Range
		var bytes int64
		for p := range pieces {
			if !p.contested {
				continue
			}
			bytes += p.Len
			if bytes > logfile.MaxLastWrite {
				if !yield(group) {
					return
				}
				group, bytes = nil, p.Len
			}
			group = append(group, p.Range)
		}
		if group != nil {
			yield(group)
		}
	}
}

// repairer is one call of repair.
type repairer struct {
	*env
	eng     *device.Engine
	barrier schema.VerifyToken
	members *repair.Reader
	kept    *keeper
	first   error // of the first job without a source

	overruled atomic.Bool // see repair

	mu      sync.Mutex
	waiting map[string]int // reads that are being repeated, by member
}

// repair logs the right content of the ranges that differ, many at a time. It goes on after a range without a source, and
// returns the first error. overruled: the log has decided a sector against most copies.
func (e *env) repair(ctx context.Context, run schema.VerifyRun, c census, diffs differences) (overruled bool, err error) {
	r := repairer{env: e, eng: e.r.Engine(), barrier: run.Mark, members: e.newReader(), waiting: make(map[string]int)}
	if r.eng == nil {
		return false, errDetached
	}
	e.publishWaiting("")
	pieces := planRepair(run.Order, e.r.Node, r.eng.Layout(), c, diffs)
	var bytes int64
	for p := range pieces {
		bytes += p.Len
	}
	r.kept = e.newKeeper(run.Order.Token, bytes)
	jobs := window.New(ctx, e.cfg.Transfers, repairDepth)
	nextGroup, stop := iter.Pull(contested(pieces))
	defer stop()
	var logged logfile.SectorSums
	var loggedEnd int64 // of the group that logged is about
	for p := range pieces {
		if p.contested && p.Off >= loggedEnd {
			group, _ := nextGroup() // it begins with p
			logged, loggedEnd = r.lastWrites(ctx, c.names(), group), group[len(group)-1].End()
		}
		p.logged = logged
		if err = r.startJobs(ctx, jobs, p); err != nil {
			break
		}
	}
	jobsErr := jobs.Wait()
	return r.overruled.Load(), cmp.Or(err, jobsErr, r.first)
}

// startJobs starts the jobs of a piece, at the rate of a scrub.
func (r *repairer) startJobs(ctx context.Context, jobs *window.Window, p piece) error {
	dependsOnSector := p.dependsOnSector()
	for off, end := p.Off, p.End(); off < end; off = p.End() {
		p.Range = extent.Between(off, min(end, off+repairJob-off%repairJob))
		begin := time.Now()
		if err := r.cfg.Room(); err != nil {
			return err
		}
		hasSource := dependsOnSector || slices.ContainsFunc(p.from, func(m string) bool { return r.members.Failure(m) == nil })
		if err := jobs.Go(r.job(p)); err != nil || !hasSource { // then one job reports the error for the whole piece
			return err
		}
		if rate := r.cfg.Shared.Share(); rate > 0 {
			if err := wait.Sleep(ctx, time.Duration(p.Len)*time.Second/time.Duration(rate)-time.Since(begin)); err != nil {
				return err
			}
		}
	}
	return nil
}

// job returns the job that repairs a piece of at most repairJob bytes.
func (r *repairer) job(p piece) window.Job {
	copies := 3 + len(p.others) // the new content, and those of divide or readCopies
	var failure error
	run := func(ctx context.Context) error {
		if !r.eng.Layout().HasVolumeIn(p.Off, p.Len) {
			return nil // its volume was removed meanwhile
		}
		parts, err := r.divide(ctx, p)
		for _, part := range parts {
			err = cmp.Or(err, r.rewrite(ctx, part))
		}
		r.kept.noteLogged(p.Len)
		if err != nil {
			failure = fmt.Errorf("repair offset %d: %w", p.Off, err)
		}
		return nil
	}
	return window.Job{Bytes: int64(copies) * p.Len, Run: run, Commit: func() error { r.first = cmp.Or(r.first, failure); return nil }}
}

// errUndecided is the result for a piece without a source. No copy is changed there.
var errUndecided = errors.New("no checksum, majority of verified copies or log tells which copy is right")

// rewrite logs a piece with the content of the first source that can deliver it.
func (r *repairer) rewrite(ctx context.Context, p piece) error {
	err := errUndecided
	for source := range p.from {
		err = r.eng.Rewrite(ctx, p.Off, p.Len, func(ctx context.Context, data []byte, off int64, since logfile.Position) error {
			return r.prepare(ctx, p, source, data, off, since)
		})
		if err == nil {
			return nil
		}
	}
	return err
}

// prepare fills data with the new content from the source with an index, and keeps what that overwrites.
func (r *repairer) prepare(ctx context.Context, p piece, source int, data []byte, off int64, since logfile.Position) error {
	if len(p.others) == 0 || r.kept.isFull() {
		return r.read(ctx, p.from[source], p.from[source+1:], data, off, since)
	}
	old, err := r.readCopies(ctx, p, source, off, len(data))
	if err != nil {
		return err
	}
	copy(data, old.copies[p.from[source]])
	r.kept.keep(old.overwrittenBy(data))
	return nil
}
