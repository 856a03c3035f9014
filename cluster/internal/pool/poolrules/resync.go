package poolrules

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"mars/cluster/history"
	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/admin/rules"
	"mars/cluster/internal/pool"
	"mars/cluster/internal/replica/replicarules"
	"mars/cluster/internal/state/diskstate"
	"mars/cluster/internal/state/loss"
	"mars/cluster/internal/volumes/growth"
	"mars/cluster/internal/volumes/volumerules"
	"mars/cluster/status"
	"mars/internal/format/position"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// ResyncDue reports whether the copy of this node has stood before writes that are in no log for the time of the wish.
func ResyncDue(c *status.Context, unchanged Unchanged) bool {
	t, r := c.Tree, c.Resource()
	patience := pool.Patience(t, r)
	if patience == 0 || schema.SyncStatus.Of(r, c.Node).Get(t) == 0 || c.Designated() == c.Node {
		return false
	}
	// An inconsistent replica before a gap starts over without an invalidation.
	usable := status.Unsynced(t, r, c.Node) == nil || growth.ConsistentSize(t, r, c.Node) > 0
	return (pool.Outdated(t, r, c.Node) || usable && c.BehindHole(c.Node) != "") &&
		unchanged(c.Node, schema.Replay.Of(r, c.Node).Text(t)) >= max(patience, minStandstill)
}

// CheckResync returns why marsd leaves the invalidation of the copy of this node to the administrator.
func CheckResync(c *status.Context) error {
	t, r, primary, census := c.Tree, c.Resource(), c.Designated(), CensusOf(c)
	if err := cmp.Or(replicarules.CheckInvalidate(t, r, c.Node, false), rules.CheckUnprotected(t, r, c.Node, "sync by itself")); err != nil {
		return err
	}
	step := loss.Step{Hosts: []string{c.Node}, Destroys: loss.Content}
	if !growth.Layout(t, r, c.Node).Reads(schema.Layout.Of(r).Get(t)) {
		step.Destroys |= loss.Snapshots | loss.Past
	}
	tooSmall := func(v volume.Volume) bool {
		size := volumerules.DiskSizeOf(t, r, c.Node, v.Name)
		return growth.Disk(t, r, c.Node, v).Path != "" && size > 0 && size < v.Size
	}
	switch kind, lost := history.Read(t, r).Relate(c.Node, primary).Kind, loss.Of(withoutAway(c, census), r, step, c.Real); {
	case !slices.Contains(pool.Hosts(census.List), c.Node):
		return errors.New("this is a backup node")
	case heldBack(t, r, c.Node):
		return errors.New("it is paused or delayed")
	case !schema.IsAttached.Of(r, c.Node).Get(t) || diskstate.Fails(t, r, c.Node): // it can be a foreign disk
		return errors.New("its disk is not usable")
	case slices.ContainsFunc(schema.Layout.Of(r).Get(t).Volumes(), tooSmall):
		return errors.New("its disk is too small")
	case kind != history.Behind && kind != history.BeforeGap:
		return fmt.Errorf("it can have writes that %s lacks", primary)
	case len(lost) > 0:
		return fmt.Errorf("it would lose %v", lost)
	case !rules.Serves(t, r, primary) || !slices.Contains(intactHosts(c, census), primary):
		return fmt.Errorf("the copy on the primary %s is not sound", primary)
	}
	return nil
}

// withoutAway returns the tree without the other members that are away or given up: they may never return.
func withoutAway(c *status.Context, census pool.Census) status.Tree {
	t, r, lost := c.Tree, c.Resource(), pool.Hosts(census.In(pool.Lost))
	var gone []change.Op
	for _, m := range symlinktree.Members(t, r) {
		if m != c.Node && m != c.Designated() && (c.Silent(m) || slices.Contains(lost, m) || schema.GivenUp(t, r, m)) {
			gone = append(gone, change.Delete(schema.Disk.Of(r, m).Path))
		}
	}
	return change.After(t, gone...)
}

// HasOtherSecondary reports whether a further secondary can take over during a sync of this node.
func HasOtherSecondary(c *status.Context) bool {
	return slices.ContainsFunc(intactHosts(c, CensusOf(c)), func(m string) bool { return m != c.Node && m != c.Designated() })
}

// ResyncBasis returns a text that changes when a refused invalidation of the copy of this node deserves another attempt.
func ResyncBasis(c *status.Context) string {
	t, r := c.Tree, c.Resource()
	var snapshots []string
	for at := range schema.Snapshot.Row.In(t.List(schema.StatusDir.Of(r, c.Node).Path)) {
		if s, ok := schema.Snapshot.Of(r, c.Node, at.Key).Lookup(t); ok && s.Ended == "" && !s.Temporary {
			snapshots = append(snapshots, at.Key)
		}
	}
	return fmt.Sprint(position.Start(schema.Replay.Of(r, c.Node).Get(t)), snapshots, HasOtherSecondary(c))
}

// PlanResume turns on the switches that the invalidation by marsd has turned off, with the stamp of the link resyncing.
// paused is true if an administrator has turned one off since.
func PlanResume(t status.Tree, r symlinktree.Resource, host string) (batch []change.Op, paused bool) {
	begun := schema.Resyncing.Of(r, host).Read(t).Stamp
	for _, sw := range replicarules.CloseOrder {
		switch now := sw.Of(r, host).Read(t); {
		case now.V:
		case now.Stamp > begun:
			paused = true
		default:
			batch = append(batch, change.Set(sw.Of(r, host).To(true)))
		}
	}
	return batch, paused
}
