package scrub

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/exclusion"
	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// The steps of the primary run in the background. Each can be repeated, also by another primary.

var (
	errDetached = errors.New("the disk of the primary is closed")
	errNoPeer   = errors.New("there is no connection")
)

// execute carries out a plan.
func (e *env) execute(ctx context.Context, p leadPlan) error {
	if p.step == stepBarrier {
		run, err := e.barrier(ctx, p.run)
		if err != nil {
			return err
		}
		return e.publish(ctx, run, nil)
	}
	run := p.run
	diffs, err := e.compare(ctx, run.Mark, p.census)
	if err != nil {
		return err
	}
	before := e.verdicts()
	found := judge(run, p.census, diffs, before)
	held := e.holdRepair(run, p.census, found) || e.yieldsRepair(run)
	if held || isEmpty(diffs) || !run.Order.Mode.Repairs() || run.Phase == schema.PhaseRecheck {
		run.Phase = schema.PhaseDone
		run.Mark = max(run.Mark, verifystate.Read(e.r.Tree, e.r.Res).Run.Mark)
		return e.publish(ctx, run, found)
	}
	run.Phase = schema.PhaseRepair
	if err := e.publish(ctx, run, found); err != nil {
		return err
	}
	overruled, err := e.repair(ctx, run, p.census, diffs)
	if overruled { // so the recovery windows of these copies have wrong content, too
		maps.Copy(found, judge(run, p.census, withoutMost(diffs), before))
	}
	if err != nil {
		if ctx.Err() != nil {
			return err
		}
		e.r.Log.Error("verify: the repair is not complete", logkey.Err, err)
		noteNotRepaired(found, err.Error())
	}
	run.Phase = schema.PhaseRecheck
	run.Tries = 0
	run.Only = cover(diffs)
	if run, err = e.barrier(ctx, run); err != nil {
		return err
	}
	return e.publish(ctx, run, found)
}

// yieldsRepair reports whether a scheduled scrub must not repair, because another operation has begun meanwhile.
func (e *env) yieldsRepair(run schema.VerifyRun) bool {
	return run.Order.Mode == schema.VerifyScheduled && exclusion.Check(e.r.Links(), e.r.Res, exclusion.Repair, nil) != nil
}

// noteNotRepaired tells in the verdicts why the copies that differ were not repaired.
func noteNotRepaired(found verdicts, why string) {
	for m, v := range found {
		if v.Outcome == schema.CopyDifferent {
			v.Reason, v.Detail = schema.ReasonNotRepaired, why
			found[m] = v
		}
	}
}

// barrier appends a barrier record with a new token to the log, and returns run with that token. A token is never used
// twice: members would take their snapshots at different positions.
func (e *env) barrier(ctx context.Context, run schema.VerifyRun) (_ schema.VerifyRun, err error) {
	eng := e.r.Engine()
	if eng == nil {
		return run, errDetached
	}
	ctx, cancel := context.WithTimeout(ctx, e.cfg.Timeout)
	defer cancel()
	now := e.r.Tree.Clock().Now()
	run.Mark = verifystate.Read(e.r.Tree, e.r.Res).NextToken(now)
	run.Tries++
	run.Key = 0
	if run.Phase == schema.PhaseCompare {
		run.Began = schema.VerifyToken(now)
	}
	if run.At, err = eng.Mark(ctx, run.Mark.String()); err != nil {
		return run, fmt.Errorf("write a barrier to the log: %w", err)
	}
	e.noteOnlyBarriers(ctx, run.At)
	return run, nil
}

// maxIdleLogs is how many logs the link VerifyOnly names.
const maxIdleLogs = 32

// noteOnlyBarriers publishes that the log has only scrub barriers up to a position, if that is so and a split brain is
// possible. marsadm why can then still recommend to discard this branch, which has no data.
func (e *env) noteOnlyBarriers(ctx context.Context, end logfile.Position) {
	chain, _ := e.r.Storage()
	if chain == nil || e.survey(e.r.Links()).rival() == "" {
		return
	}
	errWrite := errors.New("the log has a write")
	err := scanLog(ctx, chain, end, func(rec *logfile.Record) error {
		if _, own := barrierOf(snapshotPrefix + extent.BarrierOf(rec)); !own && rec.Code != logfile.CodeLineage {
			return errWrite
		}
		return nil
	})
	if err != nil {
		return
	}
	link, lengths := schema.VerifyOnly.Of(e.r.Res, e.r.Node), schema.LogLengths{end.Log.Seq: end.Offset}
	for seq, n := range link.Get(e.r.Tree) {
		if seq < end.Log.Seq && seq > end.Log.Seq-maxIdleLogs {
			lengths[seq] = n
		}
	}
	e.r.Put(link.To(lengths))
}

// verdicts returns the published ones.
func (e *env) verdicts() verdicts {
	s := e.r.Tree.Snapshot()
	return verifystate.Verdicts(s, e.r.Res, symlinktree.Members(s, e.r.Res))
}

// publish writes the verdicts and then the run, durably. Intact copies come last: if the node dies in between, no
// defect has been cleared that another verdict replaces.
func (e *env) publish(ctx context.Context, run schema.VerifyRun, found verdicts) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	before := e.verdicts()
	for _, m := range symlinktree.Members(e.r.Tree, e.r.Res) {
		if found != nil && hasDiffered(m, run.Order, before, found) {
			if err := e.recordDiffered(m, run.At); err != nil {
				return err
			}
		}
	}
	for _, defective := range []bool{true, false} {
		for _, m := range slices.Sorted(maps.Keys(found)) {
			v := found[m]
			if (v.Defect.Kind != "") != defective || !schema.Disk.Of(e.r.Res, m).Exists(e.r.Tree) {
				continue
			}
			if err := replica.OwnedBy(e.r, schema.Verified.Of(e.r.Res, m)).Set(v); err != nil {
				return err
			}
			if run.Phase != schema.PhaseRecheck {
				e.logVerdict(m, v)
			}
		}
	}
	if err := replica.OwnedBy(e.r, schema.VerifyRunning.Of(e.r.Res)).Set(run); err != nil {
		return err
	}
	e.r.Log.Info("verify: next phase", "phase", run.Phase, logkey.Pos, run.At.String())
	return e.r.Sync()
}

func (e *env) logVerdict(m string, v schema.VerifyVerdict) {
	switch v.Outcome {
	case schema.CopyDifferent:
		e.r.Log.Error("verify: a copy differs or is unreadable; marsadm status tells what to do",
			logkey.Peer, m, "kind", v.Defect.Kind, "bytes", v.Defect.Bytes, "ranges", v.Defect.Spans.String())
	case schema.CopyEqual, schema.CopyRepaired:
		e.r.Log.Info("verify: a copy is equal", logkey.Peer, m, "repaired", v.Repaired)
	default:
		e.r.Log.Warn("verify: a copy was not compared; marsadm status tells why", logkey.Peer, m, "reason", v.Reason, "detail", v.Detail)
	}
}

// fetchError is a failure to get the digests of a member.
type fetchError struct {
	member string
	err    error
}

func (e *fetchError) Error() string {
	return fmt.Sprintf("fetch the digests of %s: %v", e.member, e.err)
}
func (e *fetchError) Unwrap() error { return e.err }

// digestStream notes the error of a member's digests, so that a failed comparison can be attributed.
type digestStream struct {
	io.Reader
	member string
	failed *error
}

func (s digestStream) Read(p []byte) (int, error) {
	n, err := s.Reader.Read(p)
	if err != nil && err != io.EOF {
		*s.failed = &fetchError{s.member, err}
	}
	return n, err
}

// compare returns where the participants differ. It fetches the digests of chunks only if the published ones differ.
func (e *env) compare(ctx context.Context, barrier schema.VerifyToken, c census) (differences, error) {
	if c.agreed() {
		return noDifferences, nil
	}
	var members []ScannedMember
	var failed error
	before, placement := e.verdicts(), schema.Placed.Of(e.r.Res).Get(e.r.Tree)
	for _, p := range c.participants {
		digests, err := e.fetchDigests(ctx, p.source, barrier.String())
		if err != nil {
			return nil, &fetchError{p.source, err}
		}
		isFaked := schema.Faked.Of(e.r.Res, p.name).Get(e.r.Tree).All && before[p.name].Equal == 0
		mayBeCopy := isFaked || copiedByMove(placement, p.name, e.r.Node)
		m := ScannedMember{Name: p.name, Digests: digestStream{digests, p.source, &failed},
			Vote: votesOf(p.name, c.names(), before, mayBeCopy), Origin: e.origin(p.name, before[p.name])}
		members = append(members, m)
	}
	diffs, err := compare(ctx, members)
	switch {
	case failed != nil:
		return nil, failed
	case err == nil && isEmpty(diffs):
		return nil, errors.New("the published digests differ, but those of the chunks do not")
	}
	return diffs, err
}

// fetchDigests returns the digest file of a member.
func (e *env) fetchDigests(ctx context.Context, member, token string) (io.Reader, error) {
	if member == e.r.Node {
		own := ownDigests{e, token}
		length, err := e.ReadDigests(token, nil, 0)
		return bufio.NewReaderSize(io.NewSectionReader(own, 0, length), 1<<20), err
	}
	peer := e.cfg.Peer(member)
	if peer == nil {
		return nil, errNoPeer
	}
	return peer.DigestFile(ctx, string(e.r.Res), token)
}

// ownDigests is the digest file of this node.
type ownDigests struct {
	*env
	token string
}

func (d ownDigests) ReadAt(p []byte, off int64) (int, error) {
	if _, err := d.ReadDigests(d.token, p, off); err != nil {
		return 0, err
	}
	return len(p), nil
}
