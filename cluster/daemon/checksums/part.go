// Package checksums is the part of a worker that decides when the disk of a resource has block checksums. It computes
// the missing ones in the background, drops them when they are off or the logs need their space, and publishes the
// covered share. The engine checks and heals; docs/internals/design/checksums.md has the design.
//
// # Guarantees
//
//   - Only a consistent disk gets checksums from its own content.
//   - Checksums give their space back at the first level of a shortage, before snapshots and recovery windows do.
//   - A disk whose checksums are complete needs no goroutine and no rounds.
package checksums

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/message"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// Config connects a Part with its node.
type Config struct {
	// Pace calls read with a Pacer that keeps it within the rate of the node.
	Pace func(eng *device.Engine, read func(device.Pacer) error) error
	// Publish is the shortest time between two publications of a share that is not complete. A gap that is filled sooner
	// is not published at all.
	Publish time.Duration
	// FirstPause follows a pass that has left checksums missing. It doubles with each further such pass.
	FirstPause time.Duration
}

const (
	longestPause = time.Hour
	// Checksums that have yielded their space stay away for a multiple of the longest pass, which doubles each time up to
	// maxRefillFactor. Otherwise those that cause the shortage themselves would keep the disk busy.
	firstRefillFactor = 4
	maxRefillFactor   = 64
)

// Part implements replica.Part.
type Part struct {
	replica.NopPart
	r   *replica.Replica
	cfg Config
	ctx context.Context

	jobs  sync.WaitGroup
	job   *job // nil: none runs
	pause wait.Backoff
	alarm *time.Timer // wakes the worker at next

	eng          *device.Engine // that the following fields are about
	next         time.Time      // no pass begins before it, unless there is a new gap
	left         int64          // the bytes that the last pass has left without checksums
	longestPass  time.Duration
	refillFactor int       // of the last pause after a shortage
	publish      time.Time // no incomplete share is published before it; zero: the share was complete
}

// job fills or drops the checksums in the background, because both can wait for a disk.
type job struct {
	action action
	began  time.Time
	cancel context.CancelFunc
	done   chan struct{}
}

// New returns the Part of a resource. Its work in the background ends with ctx.
func New(ctx context.Context, r *replica.Replica, cfg Config) *Part {
	return &Part{r: r, cfg: cfg, ctx: ctx, pause: wait.Backoff{Min: cfg.FirstPause, Max: longestPause}}
}

// Finish starts or stops the job that the round asks for, and publishes the share. The link of a closed disk stays.
func (p *Part) Finish(s *symlinktree.Snapshot, f *plan.Facts, _ message.Set) {
	p.collect()
	eng := p.r.Engine()
	if eng == nil || !p.r.Member() {
		p.run(keep)
		return
	}
	if eng != p.eng && p.job == nil {
		p.eng = eng
		p.next = time.Time{}
		p.publish = time.Time{}
	}
	now := readFacts(s, p.r, f, eng)
	if eng == p.eng {
		p.run(now.decide())
	} else {
		p.run(keep)
	}
	p.publishShare(now)
}

// collect notes the end of the job.
func (p *Part) collect() {
	j := p.job
	if j == nil || !wait.TryReceive(j.done) {
		return
	}
	p.job = nil
	p.left = p.missing()
	var pause time.Duration
	switch {
	case j.action == dropForSpace:
		p.refillFactor = min(max(2*p.refillFactor, firstRefillFactor), maxRefillFactor)
		pause = time.Duration(p.refillFactor) * p.longestPass
	case j.action == fill && p.left > 0:
		pause = p.pause.Next()
	case j.action == fill:
		p.pause.Reset()
	}
	if j.action == fill {
		p.longestPass = max(p.longestPass, time.Since(j.began))
	}
	p.next = time.Now().Add(pause)
	p.stopAlarm()
	if pause > 0 {
		p.alarm = time.AfterFunc(pause, p.r.Wake)
	}
}

// run cancels a pass that is not wanted any more, or starts the job of an action.
func (p *Part) run(wanted action) {
	switch {
	case p.job != nil && p.job.action != wanted:
		p.job.cancel()
	case p.job != nil, wanted == keep:
	case wanted != fill || p.isPassDue():
		p.start(wanted)
	}
}

// missing returns the bytes of the disk that have no checksums.
func (p *Part) missing() int64 { return p.eng.Size() - p.eng.Checksums().Covered }

func (p *Part) isPassDue() bool {
	hasNewGap := p.missing() > p.left
	return hasNewGap || !time.Now().Before(p.next)
}

func (p *Part) start(a action) {
	ctx, cancel := context.WithCancel(p.ctx)
	j := &job{action: a, began: time.Now(), cancel: cancel, done: make(chan struct{})}
	p.job = j
	eng := p.eng
	p.jobs.Go(func() {
		defer p.r.Wake()
		defer close(j.done)
		defer cancel()
		err := p.execute(ctx, a, eng)
		wasStopped := ctx.Err() != nil || errors.Is(err, syscall.ESHUTDOWN) || eng != p.r.Engine()
		if err != nil && !wasStopped {
			p.r.Log.Warn("cannot update the checksums of the disk; marsd tries again later", logkey.Err, err)
		}
	})
}

func (p *Part) execute(ctx context.Context, a action, eng *device.Engine) error {
	switch a {
	case dropAsOff:
		return eng.DropChecksums("checksums are off")
	case dropForSpace:
		return eng.DropChecksums("the logs need their space")
	}
	return p.cfg.Pace(eng, func(pace device.Pacer) error { return eng.FillChecksums(ctx, pace) })
}

func (p *Part) publishShare(now facts) {
	link := schema.ChecksumsCovered.Of(p.r.Res, p.r.Node)
	share, applies := now.coverage()
	switch {
	case !applies:
		p.publish = time.Time{}
		if link.Exists(p.r.Tree) {
			p.r.Delete(link.Path)
		}
	case now.isComplete() || share.NoSpace:
		p.publish = time.Time{}
		p.r.Put(link.To(share))
	case p.job != nil && p.publish.IsZero():
		p.publish = time.Now().Add(p.cfg.Publish)
	case p.job == nil || !time.Now().Before(p.publish):
		p.publish = time.Now().Add(p.cfg.Publish)
		p.r.Put(link.To(share))
	}
}

// Busy reports whether a job runs, whose progress needs rounds.
func (p *Part) Busy() bool { return p.job != nil }

// Close ends the job, and waits for it.
func (p *Part) Close() {
	p.run(keep)
	p.stopAlarm()
	p.jobs.Wait()
}

func (p *Part) stopAlarm() {
	if p.alarm != nil {
		p.alarm.Stop()
	}
}
