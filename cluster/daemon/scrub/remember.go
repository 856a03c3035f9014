package scrub

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/trust"
	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/internal/storage/scrubsums"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// This file has the steps of a run that use and renew the scrub checksums. A run goes on if they cannot be stored.

// withKey returns a run that has a new barrier with the key of the last agreement. The first barrier becomes the key.
func (e *env) withKey(run schema.VerifyRun) schema.VerifyRun {
	run.Key = cmp.Or(schema.VerifyAgreed.Of(e.r.Res).Get(e.r.Tree).Key, run.Mark)
	return run
}

// scanAndReview scans the disk, and publishes where it contradicts the scrub checksums.
func (e *env) scanAndReview(ctx context.Context, run schema.VerifyRun, scan ScanJob) (Summary, error) {
	e.adopt() // the scan replaces the sums of the last one
	if run.Key == 0 {
		return Scan(ctx, scan)
	}
	scan.Sums = e.cfg.ScrubSums.Scan(scan.Token, scrubsums.Key(run.Key), scan.Snapshot.Size())
	summary, err := Scan(ctx, scan)
	closeErr := scan.Sums.Close()
	if err != nil {
		return summary, err
	}
	var change defectBuilder
	reviewErr := e.cfg.ScrubSums.Review(scan.Token, scan.Holes, func(r extent.Range) { change.add(schema.DefectChanged, run.Mark, r) })
	e.warnOfScrubSums(errors.Join(closeErr, reviewErr))
	if len(run.Only) == 0 {
		publishChange(e.r, change.Defect)
	}
	return summary, nil
}

func (e *env) warnOfScrubSums(err error) {
	if err != nil {
		e.r.Log.Warn("verify: cannot store the scrub checksums; the next scrub tries again", logkey.Err, err)
	}
}

// publishChange publishes where this copy contradicts the scrub checksums. The zero Defect withdraws that.
func publishChange(r *replica.Replica, change schema.Defect) {
	link := replica.OwnedBy(r, schema.ContentChanged.Of(r.Res, r.Node))
	if change.Kind != "" {
		r.Log.Warn("this copy has changed without a write; marsadm status tells what to do",
			"bytes", change.Bytes, "ranges", change.Spans.String())
		link.Put(change)
	} else if link.Read().State != schema.Missing {
		_ = link.Delete() // the next scrub tries again
	}
}

// publishAgreement tells the members what to remember. This node does that at once, so it has the digests when the
// command ends.
func (e *env) publishAgreement(ctx context.Context, c comparison) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	c.changes = make(map[string]schema.Defect)
	for _, m := range c.names() {
		c.changes[m] = verifystate.Changed(e.r.Tree, e.r.Res, m)
	}
	link := replica.OwnedBy(e.r, schema.VerifyAgreed.Of(e.r.Res))
	if err := link.Set(c.agreement(link.Read().V)); err != nil {
		return err
	}
	e.adopt()
	return nil
}

// adopt carries out the published agreement, unless that is done or the disk is closed.
func (e *env) adopt() {
	e.adopting.Lock()
	defer e.adopting.Unlock()
	a := schema.VerifyAgreed.Of(e.r.Res).Get(e.r.Tree)
	if e.hasAdopted(a.Mark) || e.r.Engine() == nil {
		return
	}
	if slices.Contains(a.Members, e.r.Node) {
		e.warnOfScrubSums(e.cfg.ScrubSums.Adopt(a.Mark.String(), extent.Ranges(a.Disputed), a.Accepts))
	}
	if verifystate.Changed(e.r.Tree, e.r.Res, e.r.Node).Kind == "" {
		publishChange(e.r, schema.Defect{})
	}
	e.adopted.Store(int64(a.Mark))
}

func (e *env) hasAdopted(barrier schema.VerifyToken) bool { return e.adopted.Load() == int64(barrier) }

// followAgreement adopts a new agreement in the background, and removes the sums of a finished run afterwards.
func (c *scanner) followAgreement(s *symlinktree.Snapshot, state verifystate.State) {
	if c.adoption != nil && !c.adoption.ended() {
		return
	}
	barrier := schema.VerifyAgreed.Of(c.r.Res).Get(s).Mark
	isFinished := !state.Running() && barrier == state.Run.Mark && c.reading == nil
	switch {
	case barrier == 0 || c.r.Engine() == nil:
	case !c.hasAdopted(barrier):
		c.adoption = c.start(func(context.Context) error {
			c.adopt()
			return nil
		})
	case isFinished && c.sumsRemoved != barrier:
		c.sumsRemoved = barrier
		_ = c.r.Remove(localFile(c.r, schema.ScannedFile)) // the next scan replaces it
	}
}

// tableSeparator stands between the barrier and the name of a table, in a request for a digest file.
const tableSeparator = "-"

// digestsDecide reports whether the scrub checksums may overrule this primary. They may not after the administrator has
// given it other content.
func (e *env) digestsDecide(own schema.VerifyVerdict) bool {
	isFaked := schema.Faked.Of(e.r.Res, e.r.Node).Get(e.r.Tree).All && own.Equal == 0
	return !isFaked && !e.cfg.ScrubSums.Edited()
}

// fetchTable returns a table of a participant; nil if that has none. It notes an error in failed, also a later one.
func (e *env) fetchTable(ctx context.Context, p participant, barrier schema.VerifyToken, table scrubsums.Table, failed *error) *scrubsums.Reader {
	isTrusted := p.name == e.r.Node || trust.MaySupply(e.r.Tree, e.r.Res, p.name)
	if p.silent || !isTrusted {
		return nil
	}
	file, err := e.fetchDigests(ctx, p.name, barrier.String()+tableSeparator+string(table))
	if err == nil {
		return scrubsums.NewReader(digestStream{file, p.name, failed})
	}
	if !errors.Is(err, fs.ErrNotExist) {
		*failed = &fetchError{p.name, err}
	}
	return nil
}

// origin returns where the copy of a member comes from. A join or an invalidation has begun it.
func (e *env) origin(m string, verdict schema.VerifyVerdict) Origin {
	joined := schema.Disk.Of(e.r.Res, m).Read(e.r.Tree).Stamp
	origin := Origin{Made: int64(joined), Proven: int64(verdict.Equal)}
	if copied, known := schema.CopiedFrom.Of(e.r.Res, m).Lookup(e.r.Tree); known {
		origin.Source = copied.Source
		origin.Made = int64(copied.Ordered)
	}
	return origin
}

// publishOrigin publishes that a full resync copies all of a source.
func (e *env) publishOrigin(source string) error {
	joined := schema.Disk.Of(e.r.Res, e.r.Node).Read(e.r.Tree).Stamp
	invalidated := schema.SkipCheck.Of(e.r.Res, e.r.Node).Read(e.r.Tree).Stamp
	origin := schema.CopyOrigin{Source: source, Ordered: schema.VerifyToken(max(joined, invalidated))}
	return replica.OwnedBy(e.r, schema.CopiedFrom.Of(e.r.Res, e.r.Node)).Set(origin)
}
