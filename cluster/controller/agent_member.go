package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/membership"
	"mars/cluster/model/pool"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// freshOrder is the age up to which a request is carried out without asking the peers whether it still holds.
const freshOrder = 10 * time.Second

// becomeMember makes the disks, and creates or joins the resource with them. The switch attach comes last, and until
// then each attempt starts over.
func (r *replica) becomeMember(ctx context.Context) error {
	res := r.s.Res
	placement := schema.Placed.Of(res).Read(r.t)
	layout := schema.Layout.Of(res).Get(r.t)
	if layout == nil {
		layout = volume.Plain(placement.V.Size)
	}
	if r.placed.Queued && r.store.Lacks(r.store.Path(pool.Name{Res: res, ID: r.placed.ID})) {
		r.unjoined.Store(res, r.placed)
	}
	in, err := r.makeDisks(ctx, layout)
	if err != nil {
		return err
	}
	if r.placed.Added {
		r.publish(ctx, r.placed.Pool, true) // the copy has to know the reserve
	}
	if membership.InUse(r.tree, res, r.node) {
		return errors.New("a client still has the device of the former replica open")
	}
	if !r.isDue() || (r.placed.Queued && !r.hasTurn()) {
		return errWaiting
	}
	if err := r.catchUp(ctx, placement.Stamp); err != nil {
		return err
	}
	if !r.isDue() {
		return errWaiting
	}
	if placement.V.Creator == r.placed.ID {
		err = r.create(in.Disk, placement.V)
	} else {
		err = r.join(ctx, in, layout)
	}
	if err == nil {
		r.log.Info("member with a pool disk", logkey.Resource, string(res), logkey.Path, in.Path)
	}
	return err
}

// makeDisks makes a disk for each volume.
func (r *replica) makeDisks(ctx context.Context, l volume.Layout) (in rules.JoinResourceInput, err error) {
	in = rules.JoinResourceInput{Res: r.s.Res, Host: r.node, Now: r.tree.Clock().Now()}
	if l.Size() <= 0 {
		return in, fmt.Errorf("the size of %s is not known", r.s.Res)
	}
	for _, v := range l.Volumes() {
		disk, err := r.makeDisk(ctx, v)
		if err != nil {
			return in, err
		}
		// The disk has been in use if the links of the membership were lost.
		empty, err := r.s.Env.DiskEmpty(disk.Path)
		if err != nil {
			return in, err
		}
		if !empty {
			return in, fmt.Errorf("the disk %s has data of an earlier membership", disk.Path)
		}
		if v.Name == volume.First {
			in.Disk = disk
		} else {
			in.Further = append(in.Further, disk)
		}
	}
	return in, nil
}

// isDue reports whether the request still holds by the latest links, and the other nodes have done their part.
func (r *replica) isDue() bool {
	t, res := r.tree.Snapshot(), r.s.Res
	if membership.Unreleased(t, res, r.node) {
		return false
	}
	p := schema.Placed.Of(res).Get(t)
	if now, _ := p.On(r.node); now != r.placed || r.released() || !rules.AwaitsJoin(t, res, now) {
		return false
	}
	for _, other := range pool.Replicas(t, res) {
		report, reported := pool.Report(t, res, other)
		switch {
		case other == r.placed:
		case p.Creator == r.placed.ID && (!reported || report.Problem != ""):
			return false // the resource begins when all disks exist
		case p.Creator == other.ID && rules.AwaitsJoin(t, res, other):
			return false
		}
	}
	return true
}

// catchUp fetches the latest links unless a request with that stamp has just arrived.
func (r *replica) catchUp(ctx context.Context, ordered symlinktree.Stamp) error {
	if ordered > r.started && r.s.Age(ordered) < freshOrder {
		return nil
	}
	return r.askPeers(ctx, "")
}

// askPeers waits for the answers of the members of a resource, or of all nodes.
func (r *replica) askPeers(ctx context.Context, res symlinktree.Resource) error {
	s, err := r.s.Reopen()
	if err == nil {
		_, err = s.WaitCluster(ctx, string(res), control.ExchangeChanges)
	}
	return err
}

func (r *replica) create(disk rules.Disk, p schema.Placement) error {
	block, err := r.s.Env.BlockSize(disk.Path)
	if err != nil {
		return err
	}
	in := rules.CreateInput{Res: r.s.Res, Host: r.node, Disk: disk, Block: cmp.Or(p.Block, block),
		Logs: r.s.Logs().List(string(r.s.Res)), Now: r.tree.Clock().Now()}
	batches, err := rules.PlanCreatePlaced(r.tree.Snapshot(), in, p)
	s := r.yieldingToOriginal()
	for _, batch := range batches {
		if err == nil {
			err = s.Apply(batch)
		}
	}
	return err
}

// yieldingToOriginal returns the session that creates a resource. If this node is cut off, the name can be in use
// already, and the other resource then has to keep the shared links, and with them the primary role. So these links are
// backdated: their stamp lies as long before the last contact as the creation lies after it. Of two nodes that are both
// cut off, the first creator wins.
func (r *replica) yieldingToOriginal() *control.Session {
	gap := r.s.Unreachable()
	if !gap.CutOff {
		return r.s
	}
	mirrored := gap.Since - (r.tree.Clock().Now() - gap.Since)
	predecessorEnded := max(schema.Deleted.Of(r.s.Res).Read(r.tree).Stamp, schema.Size.Of(r.s.Res).Read(r.tree).Stamp)
	return r.s.Backdating(max(mirrored, predecessorEnded), func(at schema.Place) bool { return at.Host == "" })
}

// join makes the disks, which were made for a layout, a replica.
func (r *replica) join(ctx context.Context, in rules.JoinResourceInput, l volume.Layout) error {
	t, res := r.tree.Snapshot(), r.s.Res
	if !l.Same(schema.Layout.Of(res).Get(t)) {
		return errWaiting
	}
	batch, copies, err := rules.PlanJoinPlaced(t, in)
	if err != nil && r.askPeers(ctx, res) == nil && r.isDue() { // the links of a new resource arrive in any order
		batch, copies, err = rules.PlanJoinPlaced(r.tree.Snapshot(), in)
	}
	if err == nil {
		err = r.applyInTurn(batch)
	}
	if err == nil && copies { // the other members have to know which log this one needs
		err = r.askPeers(ctx, res)
	}
	if err != nil {
		return err
	}
	if !r.isDue() || rules.FirstLogDeleted(r.tree, res, r.node) {
		return errWaiting
	}
	inherited := rules.PlanReplacedSettings(r.s.Status(), r.placed)
	if inherited.Left != nil {
		r.s.Warn("%s does not get these settings of %s on %s: %s", r.node, res, r.placed.Inherits, setting.List(inherited.Left))
	}
	batch = append(inherited.Batch, rules.PlanMovedRetention(r.tree, res, r.placed)...)
	if protect := schema.Protect.Of(res, r.node); protect.Is(r.tree, false) { // of an earlier replica
		batch = append(batch, change.Unlink(protect.Path))
	}
	finish := rules.PlanOpen
	if !schema.Connect.Of(res, r.node).Get(r.tree) && !schema.AllowSync.Of(res, r.node).Get(r.tree) { // marsadm down has run meanwhile
		finish = rules.PlanFinish
	}
	return r.s.Apply(append(batch, finish(r.tree, res, r.node)...))
}

// applyInTurn applies the batch that begins a membership, unless the replica has to wait for other replacements.
func (r *replica) applyInTurn(batch []change.Op) error {
	if r.placed.Queued {
		r.turnMu.Lock()
		defer r.turnMu.Unlock()
		if !r.hasTurn() {
			return errWaiting
		}
		r.unjoined.Delete(r.s.Res)
	}
	return r.s.Apply(batch)
}
