package poolrules

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"mars/cluster/history"
	"mars/cluster/internal/admin/rules"
	"mars/cluster/internal/pool"
	"mars/cluster/internal/replica/replicarules"
	"mars/cluster/internal/state/loss"
	"mars/cluster/internal/volumes/growth"
	"mars/cluster/internal/volumes/volumerules"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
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
	switch kind, lost := history.Read(t, r).Relate(c.Node, primary).Kind, loss.Of(t, r, step, c.Real); {
	case !slices.Contains(pool.Hosts(census.List), c.Node):
		return errors.New("this is a backup node")
	case heldBack(t, r, c.Node):
		return errors.New("it is paused or delayed")
	case !schema.IsAttached.Of(r, c.Node).Get(t) || schema.DiskError.Of(r, c.Node).Get(t) != 0: // it can be a foreign disk
		return errors.New("its disk is not usable")
	case slices.ContainsFunc(schema.Layout.Of(r).Get(t).Volumes(), tooSmall):
		return errors.New("its disk is too small")
	case kind != history.Behind && kind != history.BeforeGap:
		return fmt.Errorf("it can have writes that %s lacks", primary)
	case len(lost) > 0:
		return fmt.Errorf("it would lose %v", lost)
	case !rules.Serves(t, r, primary) || !slices.Contains(pool.Hosts(census.In(pool.Sound)), primary):
		return fmt.Errorf("the copy on the primary %s is not sound", primary)
	}
	return nil
}
