package pitr

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"time"

	"mars/cluster/model/job"
	"mars/cluster/model/message"
	"mars/cluster/model/trust"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/transport"
)

// query is what a primary asks a member that has a recovery window or a snapshot.
type query struct {
	PointInTime string
	Since       logfile.Position // of the primary; the member has to reach it first
	Token       string           // of the barrier at Since that has begun a rollback; "": only the amount is wanted
	Force       bool             // the amount names its risks instead of failing; the stream leaves out what the recovery point lacks
	Digest      bool             // the amount comes with a digest
}

func (q query) values() url.Values {
	return url.Values{"moment": {q.PointInTime}, "since": {q.Since.String()}, "token": {q.Token}, "force": {fmt.Sprint(q.Force)},
		"digest": {fmt.Sprint(q.Digest)}}
}

// Serve answers the query of a primary: with a schema.RewindResult, or during a rollback with the stream of the
// recovery point. It also answers the questions about the present, a transfer, a damaged block and the retained log.
func (p *Controller) Serve(ctx context.Context, peer string, values url.Values, w io.Writer) error {
	switch {
	case values.Has(confirmKey):
		return p.serveConfirm(ctx, values.Get(confirmKey), w)
	case values.Has(presentKey):
		return p.servePresent(ctx, values.Get(presentKey), !trust.IsBackup(p.r.Tree, peer), w)
	case values.Has(transferKey):
		return p.mover.serve(ctx, peer, values.Get(transferKey), w)
	}
	since, err := logfile.ParsePosition(cmp.Or(values.Get("since"), values.Get(schema.RollbackSinceKey)))
	if err != nil {
		return err
	}
	if values.Has(blockKey) {
		return p.serveVersions(ctx, values.Get(blockKey), since, w)
	}
	if values.Has(writesKey) {
		return p.serveWrites(ctx, values.Get(writesKey), since, w)
	}
	q := query{PointInTime: values.Get("moment"), Since: since, Token: values.Get("token"),
		Force: values.Get("force") == "true", Digest: values.Get("digest") == "true"}
	switch {
	case q.Token != "" && values.Has(fromKey):
		err = p.supply.serveList(ctx, q, values.Get(fromKey), w)
	case q.Token != "" && values.Has(rangesKey):
		err = p.supply.serveRanges(ctx, q, values.Get(rangesKey), w)
	default:
		err = p.serve(ctx, q, w)
	}
	if err != nil && p.cfg.Ends() {
		return transport.ErrClosing // the primary waits for the next marsd
	}
	return err
}

// openSource takes a temporary snapshot of the recovery point of a query. The caller deletes it.
func (p *Controller) openSource(ctx context.Context, q query) (*snapshot.Snapshot, error) {
	if _, ofSnapshot := schema.ParseSnapshotPointInTime(q.PointInTime); !ofSnapshot && !p.store.On() {
		return nil, errors.New("retention is off")
	}
	if err := snapshot.MissingDir(p.cfg.Store); err != nil {
		return nil, err
	}
	if err := p.reach(ctx, q); err != nil {
		return nil, err
	}
	return p.openReached(ctx, snapshot.Spec{Name: ".source-" + rand.Text(), Temporary: true}, q.PointInTime)
}

// serve answers a query with the amount, or with the whole stream.
func (p *Controller) serve(ctx context.Context, q query, w io.Writer) (err error) {
	snap, err := p.openSource(ctx, q)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.cfg.Store.Delete(snap.Info().Name)) }()
	eng, err := p.engine()
	if err != nil {
		return err
	}
	if q.Token != "" {
		leftOut, err := p.leftOut(ctx, snap, q.Force)
		if err != nil {
			return err
		}
		return p.send(ctx, snap, eng.Layout(), leftOut, w)
	}
	result, err := p.describe(ctx, eng, snap, q)
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(result)
}

// openReached waits until the disk has reached the position of the primary, and then opens the recovery point.
func (p *Controller) openReached(ctx context.Context, spec snapshot.Spec, pointInTime string) (*snapshot.Snapshot, error) {
	if m, ok := schema.ParseSnapshotPointInTime(pointInTime); ok {
		return p.reopen(ctx, spec, m)
	}
	m, err := timeline.ParsePointInTime(pointInTime, p.cfg.Now())
	if err != nil {
		return nil, err
	}
	return p.open(ctx, spec, m)
}

// describe returns how much a rollback to a snapshot would write. Unless the query is forced, it fails if the rollback
// does not fit, if the snapshot lacks blocks, or if the retained log contradicts the snapshot.
func (p *Controller) describe(ctx context.Context, eng *device.Engine, snap *snapshot.Snapshot, q query) (schema.RewindResult, error) {
	info := snap.Info()
	result := schema.RewindResult{Source: p.r.Node, At: info.At.String(), Time: info.Time, Size: info.Size}
	var ranges []extent.Range
	add := func(sum *int64, off, length int64) error {
		*sum, ranges = *sum+length, append(ranges, extent.Range{Off: off, Len: length})
		return nil
	}
	err := changes(ctx, snap, eng.Layout(), 0, func(f frame) error {
		if f.Kind == kindData {
			return add(&result.Data, f.Off, f.Len)
		}
		return eachWithData(ctx, eng, f.Off, f.Off+f.Len, func(off, length int64) error { return add(&result.Zeroes, off, length) })
	})
	if err != nil {
		return result, err
	}
	lacking, err := snapshot.Lacking(ctx, snap)
	if err == nil && q.Digest && len(lacking) == 0 {
		result.Digest, err = p.digestOf(ctx, eng, snap)
	}
	if err != nil {
		return result, err
	}
	risk := p.checkRoom(result)
	if err := p.store.CheckMaxSize(snap, result.Data+result.Zeroes); err != nil {
		risk = job.NeedsForce.Errorf("the rollback can push its recovery point and the data for its undo out of the recovery window on %s (--force accepts that): %w", p.r.Node, err)
	}
	if err := p.checkByLog(ctx, snap, ranges); err != nil {
		risk, result.Digest = err, "" // it takes no part in the cross-check
	}
	if len(lacking) > 0 {
		result.Lacking = lacking.Bytes()
		risk = p.lackError(lacking, risk)
	}
	if risk != nil && q.Force {
		result.Risk, risk = risk.Error(), nil
	}
	return result, risk
}

// checkRoom returns an error if this member may lose snapshots during a rollback. It saves what the rollback
// overwrites, and needs the log of the rollback and that of an undo.
func (p *Controller) checkRoom(r schema.RewindResult) error {
	if err := p.cfg.Room(r.Data+r.Zeroes, 2*r.Data+r.Zeroes); err != nil {
		return job.NeedsForce.Errorf("the space on %s may not suffice for the rollback (--force tries it): %w", p.r.Node, err)
	}
	return nil
}

// drainFor writes the log to the disk for a query. It waits for a hanging disk unless the primary can still choose
// another member.
func (p *Controller) drainFor(ctx context.Context, eng *device.Engine, q query) error {
	_, ofSnapshot := schema.ParseSnapshotPointInTime(q.PointInTime)
	chosen := q.Token != "" || ofSnapshot
	if chosen || p.logging() != nil {
		return p.drain(ctx, eng)
	}
	return eng.WriteBack(ctx)
}

// reach waits until the disk has everything that the primary has written. Only then does a recovery point differ from
// the primary in just those blocks that were overwritten here since.
func (p *Controller) reach(ctx context.Context, q query) error {
	var last logfile.Position
	begin := time.Now()
	for moved := time.Now(); ; wait.Sleep(ctx, p.cfg.Poll/minPause/5) {
		eng, err := p.ConsistentEngine()
		if err == nil && snapshot.Full(p.cfg.Store) == nil {
			err = p.drainFor(ctx, eng, q)
			if err == nil {
				err = context.Cause(ctx)
			}
		}
		if err != nil {
			return err
		}
		at, open := eng.Status().Applied, p.store.Rewinding()
		protection := message.Of(p.r.Res, p.r.Node).Get(p.r.Tree, message.KeyProtected)
		switch {
		case q.Token == "" && !extent.After(q.Since, at), q.Token != "" && open != nil && open.Info().Token == q.Token:
			return nil
		case protection.Text != "":
			return fmt.Errorf("it has stopped replicating to protect its recovery window; copy from marsadm snapshot --at there, or see marsadm why %s", p.r.Res)
		case q.Digest && time.Since(begin) > crossCheckPolls*p.cfg.Poll:
			return errors.New("it lags")
		case at != last:
			last, moved = at, time.Now()
		case time.Since(moved) > p.cfg.Timeout:
			return fmt.Errorf("its replay has stalled at %v, and does not reach %v; marsadm why %s there names the cause", at, q.Since, p.r.Res)
		}
	}
}
