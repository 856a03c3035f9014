package repair

import (
	"context"
	"fmt"
	"math"
	"reflect"
	"slices"

	"mars/cluster/model/buildtag"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/model/verifystate"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/blockquery"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/symlinktree"
	"mars/transport"
)

// Answer answers the read of another member; see Engine.ReadForMember.
func (x *Replicas) Answer(ctx context.Context, member string, r extent.Range, since string) ([]byte, error) {
	eng := x.r.Engine()
	if err := x.checkOwn(eng, r); err != nil {
		return nil, err
	}
	own := eng.Layout()
	old := extent.Between(min(r.Off, own.Size()), min(r.End(), own.Size()))
	added := extent.Between(r.Off+old.Len, r.End())
	if added.Len > 0 {
		if err := checkNewPart(x.r.Links(), x.r.Res, x.r.Node, member, own, added); err != nil {
			return nil, err
		}
	}
	answer, err := eng.ReadForMember(ctx, old.Off, old.Len, since)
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
	in := plan.ReadMemberState(s, res, node)
	hasRange := in.Usable() && (in.Consistent() || r.End() <= diskstate.ConsistentSize(s, res, node))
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

// Consistent implements blockquery.ReplicaSource.
func (x *Replicas) Consistent() bool {
	in := plan.ReadMemberState(x.r.Links(), x.r.Res, x.r.Node)
	return in.Usable() && in.Consistent() && !in.OtherDisk
}

// RepairedFile implements blockquery.ReplicaSource.
func (x *Replicas) RepairedFile() blockquery.File {
	return blockquery.File{FS: x.r.FS, Path: x.cfg.RepairedFile}
}

// Defects implements blockquery.ReplicaSource.
func (x *Replicas) Defects() *blockquery.Defects { return x.defects.Load() }

// Round updates the Defects. The worker calls it before it acts.
func (x *Replicas) Round(s *symlinktree.Snapshot) {
	now := defects(s, x.r.Res, x.r.Node)
	if !reflect.DeepEqual(now, x.Defects()) {
		x.defects.Store(now)
	}
}

// defects returns the ranges in which a scrub has found the copy of node wrong, and the copy of one of its followers
// right.
func defects(s *symlinktree.Snapshot, res symlinktree.Resource, node string) *blockquery.Defects {
	members := member.In(s, res).Following(node)
	own := members.State(node)
	found := own.Verdict().Defect
	if !own.Has(member.WrongContent) || found.Kind == schema.DefectTie || len(found.Spans) == 0 {
		return nil
	}
	if verifystate.EditOf(s, res, node) == verifystate.EditFound { // clients must not get a mix of both contents
		return nil
	}
	d := blockquery.Defects{Key: blockquery.Key{LogPoint: int64(found.Found), Era: buildtag.Era(s, node)}}
	for _, m := range members.Others(node) {
		if !isComparedFollower(m) {
			continue
		}
		for _, r := range found.Spans {
			if !m.WrongIn(r) {
				d.Wrong.Add(r)
				d.Suspect.Add(r)
			}
		}
		if found.Count > int64(len(found.Spans)) { // the verdict lists only the first ranges
			d.Suspect.Add(extent.Between(found.Spans[len(found.Spans)-1].End(), math.MaxInt64))
		}
	}
	return &d
}

// isComparedFollower reports whether a scrub has compared a member, and its copy can stand in for that of this node. A
// passing defect does not count: while that member is away, reads of wrong ranges must fail.
func isComparedFollower(m member.State) bool {
	verdict := m.Verdict()
	compared := verdict.Equal != 0 || verdict.Outcome == schema.CopyDifferent
	if !compared || m.Has(member.Untrusted) {
		return false
	}
	return slices.Contains([]history.Kind{history.Equal, history.Behind, history.Ahead}, m.Replication())
}
