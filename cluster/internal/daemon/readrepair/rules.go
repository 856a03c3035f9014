package readrepair

import (
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"syscall"

	"mars/cluster/history"
	"mars/cluster/internal/model/badblockstate"
	"mars/cluster/internal/model/buildtag"
	"mars/cluster/internal/model/growth"
	"mars/cluster/internal/model/trust"
	"mars/cluster/internal/model/verifystate"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/replicaread"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/symlinktree"
	"mars/transport"
)

// sources returns the members to ask for a range, the best first, and why the others are left out.
func (x *Replicas) sources(q replicaread.Request) (list []string, refusals error) {
	s, res := x.r.Links(), x.r.Res
	if _, inherits := badblockstate.Inherited(s, res); inherits { // a member that has yet to record them would supply zeroes
		return nil, errors.New("the members are recording the lost ranges of their source")
	}
	members := symlinktree.Members(s, res)
	verdicts := verifystate.Verdicts(s, res, members)
	alive := x.cfg.Alive()
	for _, m := range members {
		switch {
		case m == x.r.Node:
		case !trust.MaySupply(s, res, m):
			refusals = errors.Join(refusals, fmt.Errorf("%s is a backup node", m))
		case !alive[m] && !q.WantsPresent(): // writeback can wait behind such a read
			refusals = errors.Join(refusals, fmt.Errorf("%s is unreachable", m))
		case differs(verdicts[m], q.Range): // with EIO, the engine asks for smaller ranges
			refusals = errors.Join(refusals, fmt.Errorf("a scrub has found %s different there: %w", m, syscall.EIO))
		default:
			list = append(list, m)
		}
	}
	x.sortSources(s, list)
	return list, refusals
}

func differs(v schema.VerifyVerdict, r extent.Range) bool {
	return verifystate.HasWrongContent(v) && verifystate.Touches(v.Defect, r)
}

// follows reports whether the links show a member in the history of the primary.
func follows(h *history.History, m, primary string) bool {
	return slices.Contains([]history.Kind{history.Equal, history.Behind, history.Ahead}, h.Relate(m, primary).Kind)
}

// checkOlder makes the checks that a member with an older release does not make itself.
func checkOlder(s *symlinktree.Snapshot, h *history.History, res symlinktree.Resource, m, primary string) error {
	if !follows(h, m, primary) || !growth.Layout(s, res, m).Reads(growth.Layout(s, res, primary)) {
		return errors.New("it does not follow this node")
	}
	return nil
}

// Answer answers the read of another member; see device.ReadForMember.
func (x *Replicas) Answer(ctx context.Context, member string, r extent.Range, since string) ([]byte, error) {
	eng := x.r.Engine()
	if err := x.checkOwn(eng, r); err != nil {
		return nil, err
	}
	own := device.LayoutOf(eng)
	old := extent.Between(min(r.Off, own.Size()), min(r.End(), own.Size()))
	added := extent.Between(r.Off+old.Len, r.End())
	if added.Len > 0 {
		if err := checkNewPart(x.r.Links(), x.r.Res, x.r.Node, member, own, added); err != nil {
			return nil, err
		}
	}
	answer, err := device.ReadForMember(ctx, eng, old.Off, old.Len, since)
	if ownErr := x.checkOwn(eng, r); ownErr != nil {
		return nil, ownErr
	}
	if err != nil {
		return nil, err
	}
	if added.Len > 0 && eng.Size() != own.Size() { // the position can be after writes to the new part
		return nil, fmt.Errorf("resource %s has just grown on %s: %w", x.r.Res, x.r.Node, transport.ErrBusy)
	}
	return append(answer, make([]byte, added.Len)...), nil
}

// checkOwn fails unless the disk of eng has the content of its position in a range.
func (x *Replicas) checkOwn(eng *device.Engine, r extent.Range) error {
	s := x.r.Links()
	res := x.r.Res
	node := x.r.Node
	in := plan.ReadIntent(s, res, node)
	hasRange := in.Usable() && (in.Consistent() || r.End() <= growth.ConsistentSize(s, res, node))
	switch {
	case !hasRange || in.OtherDisk || x.cfg.GivenUp():
		return fmt.Errorf("%s has no consistent replica of %s", node, res)
	case eng == nil && !in.Attach:
		return fmt.Errorf("resource %s is detached on %s", res, node)
	case eng == nil || eng != x.r.Engine():
		return fmt.Errorf("resource %s is not open on %s: %w", res, node, transport.ErrBusy)
	}
	return nil
}

// Consistent implements replicaread.Source.
func (x *Replicas) Consistent() bool {
	in := plan.ReadIntent(x.r.Links(), x.r.Res, x.r.Node)
	return in.Usable() && in.Consistent() && !in.OtherDisk
}

// RepairedFile implements replicaread.Source.
func (x *Replicas) RepairedFile() replicaread.File {
	return replicaread.File{FS: x.r.FS, Path: x.cfg.RepairedFile}
}

// Defects implements replicaread.Source.
func (x *Replicas) Defects() *replicaread.Defects { return x.defects.Load() }

// Round updates the Defects. The worker calls it before it acts.
func (x *Replicas) Round(s *symlinktree.Snapshot) {
	own := schema.Verified.Of(x.r.Res, x.r.Node).Get(s)
	now := defects(s, x.r.Res, x.r.Node, own)
	if !reflect.DeepEqual(now, x.Defects()) {
		x.defects.Store(now)
	}
}

// defects returns the ranges in which a scrub has found the copy of node wrong, and the copy of one of its followers
// right.
func defects(s *symlinktree.Snapshot, res symlinktree.Resource, node string, own schema.VerifyVerdict) *replicaread.Defects {
	spans := own.Defect.Spans
	if !verifystate.HasWrongContent(own) || own.Defect.Kind == schema.DefectTie || len(spans) == 0 {
		return nil
	}
	d := replicaread.Defects{Key: replicaread.Key{LogPoint: int64(own.Defect.Found), Era: buildtag.Era(s, node)}}
	h := history.Read(s, res)
	for m, v := range verifystate.Verdicts(s, res, symlinktree.Members(s, res)) {
		compared := v.Equal != 0 || v.Outcome == schema.CopyDifferent
		if m == node || !compared || !trust.MaySupply(s, res, m) || !follows(h, m, node) {
			continue
		}
		for _, r := range spans {
			if !differs(v, r) {
				d.Wrong.Add(r)
				d.Suspect.Add(r)
			}
		}
		if own.Defect.Count > int64(len(spans)) { // the verdict lists only the first ranges
			d.Suspect.Add(extent.Between(spans[len(spans)-1].End(), math.MaxInt64))
		}
	}
	return &d
}
