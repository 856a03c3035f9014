package pitr

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"time"

	"mars/cluster/model/failover"
	"mars/cluster/model/job"
	"mars/logfile"
)

// In synchronous mode with automatic failover, a restore point waits for the standbys as a FLUSH does, so that no
// failover loses it. That can take longer than a request may, so a secondary asks the primary repeatedly.

const (
	// confirmKey is the parameter of that question. Its value is the position of the restore point.
	confirmKey = "confirm"
	// stillWaiting is the answer after confirmWait. Any other one is a confirmation.
	stillWaiting = "waiting"
	confirmWait  = time.Second
)

// confirmRestorePoint waits until no automatic failover can lose the restore point at a position, if the sync mode
// promises that.
func (p *Controller) confirmRestorePoint(ctx context.Context, at logfile.Position) error {
	if !failover.IsAutomatic(p.r.Tree, p.r.Res) || failover.Limits(p.r.Tree, p.r.Res).Sync == 0 {
		return nil
	}
	await := p.cfg.AwaitStandbys
	if at.Log.Host != p.r.Node {
		await = p.askForConfirmation
	}
	if err := await(ctx, at); err != nil {
		return job.Busy.Errorf("the standbys of %s have not confirmed the restore point: %v", p.r.Res, err)
	}
	return nil
}

// askForConfirmation calls Config.AwaitStandbys on the node that writes a log.
func (p *Controller) askForConfirmation(ctx context.Context, at logfile.Position) error {
	peer := p.cfg.Peer(at.Log.Host)
	if peer == nil {
		return errNoPrimary
	}
	for {
		answer, err := p.askBriefly(ctx, peer, confirmQuery(at))
		if err != nil || answer != stillWaiting {
			return err
		}
	}
}

// confirmQuery returns the question. It also has presentKey, because a diskless client may ask no other kind.
func confirmQuery(at logfile.Position) url.Values {
	return url.Values{presentKey: {""}, confirmKey: {at.String()}}
}

// serveConfirm answers askForConfirmation.
func (p *Controller) serveConfirm(ctx context.Context, position string, w io.Writer) error {
	at, err := logfile.ParsePosition(position)
	if err != nil {
		return err
	}
	if p.logging() == nil {
		return fmt.Errorf("%s is not the primary", p.r.Node)
	}
	ctx, cancel := context.WithTimeout(ctx, confirmWait)
	defer cancel()
	answer := position
	err = p.cfg.AwaitStandbys(ctx, at)
	if errors.Is(err, context.DeadlineExceeded) {
		answer = stillWaiting
	} else if err != nil {
		return err
	}
	_, err = io.WriteString(w, answer)
	return err
}
