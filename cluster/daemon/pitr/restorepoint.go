package pitr

import (
	"context"
	"errors"
	"fmt"

	"mars/cluster/model/job"
	"mars/device"
	"mars/internal/sys/logkey"
	"mars/logfile"
)

// restorePointPrefix begins the token of the record for marsadm mark. The name follows.
const restorePointPrefix = "mark-"

// setRestorePoint carries out job.RestorePoint.
func (p *Controller) setRestorePoint(ctx context.Context, args job.RestorePointArgs, _ job.Run) (job.RestorePointResult, error) {
	at, err := p.AskPrimary(ctx, args.Name)
	if err == nil {
		err = p.confirmRestorePoint(ctx, at)
	}
	if eng := p.logging(); err == nil && eng != nil && p.store.On() {
		err = p.drain(ctx, eng) // the timeline has the restore point when the command ends
	}
	if !errors.Is(err, errNoPrimary) {
		return job.RestorePointResult{At: job.Position{Position: at}}, err
	}
	p.r.Log.Info("the restore point gets the position of this node", logkey.Err, err)
	if at, err = p.awaitPosition(ctx); err != nil {
		return job.RestorePointResult{}, fmt.Errorf("no primary answers, and this node has no position: %w", err)
	}
	return job.RestorePointResult{At: job.Position{Position: at}, Local: true, Until: p.CompleteUntil(at)}, nil
}

// restorePointLog writes the record of a restore point into the log of this primary, and returns the position after it.
// That position has the present layout, also if no client has written since the layout has changed.
func (p *Controller) restorePointLog(ctx context.Context, eng *device.Engine, name string) (logfile.Position, error) {
	rewinds := func() bool { return p.WantsClosed() || eng.Status().RewindMark || p.Unfinished() }
	if rewinds() {
		return logfile.Position{}, p.errUnfinished()
	}
	if p.cfg.Fenced() {
		return logfile.Position{}, job.Busy.Errorf("%s is fenced, so %s may have failed over to another member", p.r.Node, p.r.Res)
	}
	at, err := eng.Mark(ctx, restorePointPrefix+name)
	if err == nil && rewinds() {
		err = p.errUnfinished()
	}
	return at, err
}

func (p *Controller) errUnfinished() error {
	return job.Busy.Errorf("a rollback of %s is unfinished", p.r.Res)
}

// Position returns a position that covers everything acknowledged or replayed on this node before the call, and that no
// crash can take back.
func (p *Controller) Position(ctx context.Context) (logfile.Position, error) {
	eng, err := p.ConsistentEngine()
	if err != nil {
		return logfile.Position{}, err
	}
	at, err := writeBack(ctx, eng)
	if err == nil && p.Unfinished() {
		err = p.errUnfinished()
	}
	return at, err
}
