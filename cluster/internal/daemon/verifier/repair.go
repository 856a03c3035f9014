package verifier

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

	"mars/cluster/internal/daemon/blockreader"
	"mars/cluster/internal/storage/lastwrite"
	"mars/cluster/internal/storage/verify"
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
	from    []string       // see sources
	others  []string       // the other members that can read it
	guesses bool           // from wins only because it is the primary
	rivals  []string       // without a majority: the other members, which win where they agree with the log
	logged  lastwrite.Sums // with rivals: the last writes, from the start of its repair on
}

// planRepair divides the differences into pieces. node is the primary, and l its layout.
func planRepair(order schema.VerifyOrder, node string, l volume.Layout, c census, diffs verify.Differences) iter.Seq[piece] {
	return func(yield func(piece) bool) {
		for d := range diffs {
			p := piece{from: sources(order, node, c.names(), d, len(c.absent) > 0)}
			p.others = slices.DeleteFunc(c.names(), func(m string) bool { return slices.Contains(p.from, m) || slices.Contains(d.Unreadable, m) })
			if len(d.Good) == 0 && len(p.from) > 0 && order.Mode != schema.VerifyForce {
				p.rivals = p.others
				p.guesses = len(d.Most) == 0
			}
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

// contested yields the ranges of the pieces with rivals, in groups of up to lastwrite.MaxBytes.
func contested(pieces iter.Seq[piece]) iter.Seq[[]extent.Range] {
	return func(yield func([]extent.Range) bool) {
		var group []extent.Range
		var bytes int64
		for p := range pieces {
			if len(p.rivals) == 0 {
				continue
			}
			bytes += p.Len
			if bytes > lastwrite.MaxBytes {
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
	members *blockreader.Reader
	kept    *keeper
	first   error // of the first job without a source

	overruled atomic.Bool // see repair

	mu      sync.Mutex
	waiting map[string]int // reads that are being repeated, by member
}

// repair logs the right content of the ranges that differ, many at a time. It goes on after a range without a source, and
// returns the first error. overruled: the log has decided a sector against most copies.
func (e *env) repair(ctx context.Context, run schema.VerifyRun, c census, diffs verify.Differences) (overruled bool, err error) {
	r := repairer{env: e, eng: e.r.Engine(), barrier: run.Mark, members: e.newReader(), waiting: make(map[string]int)}
	if r.eng == nil {
		return false, errDetached
	}
	e.publishWaiting("")
	pieces := planRepair(run.Order, e.r.Node, device.LayoutOf(r.eng), c, diffs)
	var bytes int64
	for p := range pieces {
		bytes += p.Len
	}
	r.kept = e.newKeeper(run.Order.Token, bytes)
	jobs := window.New(ctx, e.cfg.Transfers, repairDepth)
	nextGroup, stop := iter.Pull(contested(pieces))
	defer stop()
	var logged lastwrite.Sums
	var loggedEnd int64 // of the group that logged is about
	for p := range pieces {
		if len(p.rivals) > 0 && p.Off >= loggedEnd {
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
	for off, end := p.Off, p.End(); off < end; off = p.End() {
		p.Range = extent.Between(off, min(end, off+repairJob-off%repairJob))
		begin := time.Now()
		if err := r.cfg.Room(); err != nil {
			return err
		}
		hasSource := slices.ContainsFunc(p.from, func(m string) bool { return r.members.Failure(m) == nil })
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
	copies := 3 + len(p.others) // the new content, and those of readCopies
	var failure error
	run := func(ctx context.Context) error {
		if !device.LayoutOf(r.eng).HasVolumeIn(p.Off, p.Len) {
			return nil // its volume was removed meanwhile
		}
		err := r.rewrite(ctx, p)
		r.kept.noteLogged(p.Len)
		if errors.Is(err, errCannotKeep) {
			return err
		}
		if err != nil {
			failure = fmt.Errorf("repair offset %d: %w", p.Off, err)
		}
		return nil
	}
	return window.Job{Bytes: int64(copies) * p.Len, Run: run, Commit: func() error { r.first = cmp.Or(r.first, failure); return nil }}
}

// rewrite logs a piece with the content of the first source that can deliver it.
func (r *repairer) rewrite(ctx context.Context, p piece) error {
	err := errors.New("no majority tells the right content; if a member was not compared, bring it back, " +
		"or name the right member with --from")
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
	keeps := p.guesses || (len(p.others) > 0 && !r.kept.isFull())
	if !keeps {
		if err := r.read(ctx, p.from[source], p.from[source+1:], data, off, since); err != nil {
			return err
		}
		return r.correct(ctx, p, data, off, since)
	}
	old, err := r.readCopies(ctx, p, source, off, len(data))
	if err != nil {
		return err
	}
	copy(data, old.copies[p.from[source]])
	if err := r.correct(ctx, p, data, off, since); err != nil {
		return err
	}
	guessed, decided := old.overwrittenBy(data, p)
	r.kept.keepDecided(decided)
	return r.kept.keepGuessed(guessed)
}

// correct replaces the sectors of data that the log contradicts by those of a rival that agrees with the log.
func (r *repairer) correct(ctx context.Context, p piece, data []byte, off int64, since logfile.Position) error {
	for _, m := range p.rivals {
		contradicted := p.logged.Contradicted(data, off)
		if contradicted == nil {
			break
		}
		other := make([]byte, len(data))
		if err := r.read(ctx, m, nil, other, off, since); err != nil {
			return err
		}
		p.logged.Correct(data, other, off)
		corrected := len(p.logged.Contradicted(data, off)) < len(contradicted)
		if corrected && !p.guesses {
			r.overruled.Store(true)
		}
	}
	return nil
}
