package verifier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"mars/cluster/history"
	"mars/cluster/internal/admission/trust"
	"mars/cluster/internal/lastwrite"
	"mars/cluster/internal/verify"
	"mars/device"
	"mars/internal/format/extent"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/transport"
)

// repairPiece is how much a repair logs before it looks at the space and the rate again.
const repairPiece = 16 << 20

// piece is a part of a difference that a repair logs at once.
type piece struct {
	extent.Range
	from   []string // see sources
	rivals []string // without a majority: the other members, which win where they agree with the log
}

// planRepair divides the differences into pieces. node is the primary, and l its layout.
func planRepair(order schema.VerifyOrder, node string, l volume.Layout, c census, diffs []verify.Difference) (list []piece) {
	for _, d := range diffs {
		p := piece{from: sources(order, node, c.names(), d, len(diffs) >= verify.MaxDifferences, len(c.absent) > 0)}
		if len(d.Good) == 0 && len(p.from) > 0 && order.Mode != schema.VerifyForce {
			p.rivals = slices.DeleteFunc(c.names(), func(m string) bool { return m == p.from[0] || slices.Contains(d.Unreadable, m) })
		}
		for _, s := range withoutHoles(l, d.Range) { // a member can still have a disk there
			for off, end := s.Off, s.Off+s.Len; off < end; off += repairPiece {
				p.Range = extent.Range{Off: off, Len: min(repairPiece, end-off)}
				list = append(list, p)
			}
		}
	}
	return list
}

// contested returns the ranges of the first pieces with rivals, up to lastwrite.MaxBytes.
func contested(pieces []piece) (list []extent.Range) {
	var bytes int64
	for _, p := range pieces {
		if len(p.rivals) == 0 {
			continue
		}
		if bytes += p.Len; bytes > lastwrite.MaxBytes {
			break
		}
		list = append(list, p.Range)
	}
	return list
}

// repairer is one call of repair.
type repairer struct {
	*env
	eng    *device.Engine
	mark   schema.VerifyToken
	failed map[string]error // members that are not asked again
	order  schema.VerifyToken

	known  []extent.Range // the ranges that logged is about
	logged lastwrite.Sums
}

// repair logs the right content of the ranges that differ. It goes on after a range without a source, and returns the
// first error.
func (e *env) repair(ctx context.Context, run schema.VerifyRun, c census, diffs []verify.Difference) (first error) {
	r := repairer{env: e, eng: e.r.Engine(), mark: run.Mark, order: run.Order.Token, failed: make(map[string]error)}
	if r.eng == nil {
		return errDetached
	}
	pieces := planRepair(run.Order, e.r.Node, device.LayoutOf(r.eng), c, diffs)
	for i, p := range pieces {
		if len(p.rivals) > 0 && !slices.Contains(r.known, p.Range) {
			r.known = contested(pieces[i:])
			r.logged = r.lastWrites(ctx, c.names(), r.known)
		}
		if err := cmp.Or(context.Cause(ctx), e.cfg.Room()); err != nil {
			return err
		}
		if !device.LayoutOf(r.eng).HasVolumeIn(p.Off, p.Len) {
			continue // its volume was removed meanwhile
		}
		if err := r.keep(ctx, p); err != nil {
			return fmt.Errorf("keep the content that the repair overwrites (--from HOST does without that): %w", err)
		}
		if err := r.rewrite(ctx, p); err != nil {
			first = cmp.Or(first, fmt.Errorf("repair offset %d: %w", p.Off, err))
		} else if rate := e.cfg.Shared.Share(); rate > 0 {
			if err := wait.Sleep(ctx, time.Duration(p.Len)*time.Second/time.Duration(rate)); err != nil {
				return err
			}
		}
	}
	return first
}

// rewrite logs a piece with the content of the first source that can deliver it.
func (r *repairer) rewrite(ctx context.Context, p piece) error {
	err := errors.New("no majority tells the right content; if a member was not compared, bring it back, " +
		"or name the right member with --from")
	for _, m := range p.from {
		err = r.eng.Rewrite(ctx, p.Off, p.Len, func(ctx context.Context, data []byte, off int64, since logfile.Position) error {
			if err := r.read(ctx, m, data, off, since); err != nil {
				return err
			}
			return r.correct(ctx, p.rivals, data, off, since)
		})
		if err == nil {
			return nil
		}
	}
	return err
}

// correct replaces the sectors of data that the log contradicts by those of a rival that agrees with the log.
func (r *repairer) correct(ctx context.Context, rivals []string, data []byte, off int64, since logfile.Position) error {
	for _, m := range rivals {
		if r.logged.Contradicted(data, off) == nil {
			break
		}
		other := make([]byte, len(data))
		if err := r.read(ctx, m, other, off, since); err != nil {
			return err
		}
		r.logged.Correct(data, other, off)
	}
	return nil
}

// read reads from this node or from another member.
func (r *repairer) read(ctx context.Context, m string, p []byte, off int64, since logfile.Position) error {
	if m == r.r.Node {
		return r.eng.ReadAt(p, off)
	}
	if r.failed[m] == nil {
		r.failed[m] = r.readMember(ctx, m, r.mark, p, off, since)
	}
	return r.failed[m]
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
		if stop || time.Since(begin) >= e.cfg.Patience || wait.Sleep(ctx, e.cfg.RetryMin) != nil {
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
