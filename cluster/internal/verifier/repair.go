package verifier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"mars/cluster/history"
	"mars/device"
	"mars/internal/schema"
	"mars/internal/trust"
	"mars/internal/verify"
	"mars/logfile"
	"mars/transport"
)

// repairPiece is how much a repair logs before it looks at the space and the rate again.
const repairPiece = 16 << 20

// repair logs the right content of the ranges that differ. It goes on after a range without a source, and returns the
// first error.
func (e *env) repair(ctx context.Context, run schema.VerifyRun, c census, diffs []verify.Difference) (first error) {
	eng := e.r.Engine()
	if eng == nil {
		return errDetached
	}
	failed := make(map[string]error) // members that are not asked again
	for _, d := range diffs {
		from := sources(run.Order, e.r.Node, c.names(), d, len(diffs) >= verify.MaxDifferences, len(c.absent) > 0)
	difference:
		for _, s := range withoutHoles(device.LayoutOf(eng), schema.Span(d.Range)) { // a member can still have a disk there
			for off, end := s.Off, s.Off+s.Len; off < end; off += repairPiece {
				if err := cmp.Or(context.Cause(ctx), e.cfg.Room()); err != nil {
					return err
				}
				piece := verify.Range{Off: off, Len: min(repairPiece, end-off)}
				if err := e.rewrite(ctx, eng, run.Mark, piece, from, failed); err != nil {
					first = cmp.Or(first, fmt.Errorf("repair offset %d: %w", off, err))
					break difference
				}
				if rate := e.cfg.Shared.share(); rate > 0 {
					if err := pause(ctx, time.Duration(piece.Len)*time.Second/time.Duration(rate)); err != nil {
						return err
					}
				}
			}
		}
	}
	return first
}

// rewrite logs a piece with the content of the first source that can deliver it.
func (e *env) rewrite(ctx context.Context, eng *device.Engine, mark schema.VerifyToken, piece verify.Range,
	from []string, failed map[string]error,
) error {
	err := errors.New("no majority tells the right content; if a member was not compared, bring it back, " +
		"or add --force to keep the content of the primary")
	for _, m := range from {
		switch {
		case m == e.r.Node:
			err = eng.Rewrite(ctx, piece.Off, piece.Len, nil)
		case failed[m] != nil:
			err = failed[m]
		default:
			err = eng.Rewrite(ctx, piece.Off, piece.Len, func(ctx context.Context, p []byte, off int64, since logfile.Position) error {
				failed[m] = e.readMember(ctx, m, mark, p, off, since)
				return failed[m]
			})
		}
		if err == nil {
			return nil
		}
	}
	return err
}

// readMember reads from a member that has replayed the log up to since. It tries for Patience, because the member can
// lag, and for Grace if the member has an obstacle.
func (e *env) readMember(ctx context.Context, m string, mark schema.VerifyToken, p []byte, off int64, since logfile.Position) error {
	var blocked stopwatch
	for begin := time.Now(); ; {
		err := e.checkSource(m, mark)
		stop := blocked.while(err != nil) >= e.cfg.Grace
		if err == nil {
			err = e.readReplica(ctx, m, p, off, since)
		}
		if err == nil {
			return nil
		}
		if stop || time.Since(begin) >= e.cfg.Patience || pause(ctx, e.cfg.RetryMin) != nil {
			return fmt.Errorf("read from %s: %w", m, err)
		}
	}
}

// checkSource returns an error unless a member still has the copy that was compared, and follows this node.
func (e *env) checkSource(m string, mark schema.VerifyToken) error {
	view := e.survey(e.r.Links())
	if reason := view.obstacle(m); reason != "" {
		return fmt.Errorf("it is not available: %s", reason)
	}
	if !trust.MaySupply(view.links, e.r.Res, m) {
		return errors.New("it is a backup node, and no member has it among its preferred sources")
	}
	if view.scan(m, mark).State != schema.ScanDone {
		return errors.New("its copy was replaced after the comparison")
	}
	if history.Read(view.links, e.r.Res).Relate(m, e.r.Node).Kind == history.Unknown {
		return errors.New("its history is not known")
	}
	return nil
}

// readReplica makes one request. It refuses content that another primary has written.
func (e *env) readReplica(ctx context.Context, m string, p []byte, off int64, since logfile.Position) error {
	peer := e.cfg.Peer(m)
	if peer == nil {
		return errNoPeer
	}
	end, err := peer.ReadReplica(ctx, string(e.r.Res), off, p, transport.Position{Log: since.Log.String(), Offset: since.Offset})
	if err != nil {
		return err
	}
	if log, err := logfile.ParseName(end.Log); err != nil || log != since.Log && log.Host != e.r.Node {
		return fmt.Errorf("it replays %s, which is not a log of this primary", end.Log)
	}
	return nil
}
