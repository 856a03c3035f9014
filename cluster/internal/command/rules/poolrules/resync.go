package poolrules

import (
	"errors"
	"fmt"
	"slices"

	"mars/cluster/history"
	"mars/cluster/internal/command/change"
	"mars/cluster/internal/command/rules"
	"mars/cluster/internal/command/rules/replicarules"
	"mars/cluster/internal/model/growth"
	"mars/cluster/internal/model/pool"
	"mars/cluster/status"
	"mars/internal/format/position"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// ResyncDue reports whether the copy of this node has stood before writes that are in no log for the time of replace-after.
func ResyncDue(c *status.Context, unchanged Unchanged) bool {
	t, r := c.Tree, c.Resource()
	patience := pool.Patience(t, r)
	if patience == 0 || schema.SyncStatus.Of(r, c.Node).Get(t) == 0 || c.Designated() == c.Node {
		return false
	}
	// An inconsistent replica before a gap starts over without an invalidation.
	usable := status.Unsynced(t, r, c.Node) == nil || growth.ConsistentSize(t, r, c.Node) > 0
	cannotReplay := pool.Outdated(t, r, c.Node) || (usable && c.BehindHole(c.Node) != "")
	return cannotReplay && unchanged(c.Node, schema.Replay.Of(r, c.Node).Text(t)) >= max(patience, minStandstill)
}

// CheckResync returns why marsd leaves the invalidation of the copy of this node to the administrator.
func CheckResync(c *status.Context) error {
	t := c.Tree
	r := c.Resource()
	primary := c.Designated()
	census := CensusOf(c)
	if err := replicarules.CheckUnattended(c, withoutAway(c, census)); err != nil {
		return err
	}
	switch kind := history.Read(t, r).Relate(c.Node, primary).Kind; {
	case !slices.Contains(pool.Hosts(census.List), c.Node):
		return errors.New("this is a backup node")
	case kind != history.Behind && kind != history.BeforeGap:
		return fmt.Errorf("it can have writes that %s lacks", primary)
	case !rules.Serves(t, r, primary) || !slices.Contains(intactHosts(c, census), primary):
		return fmt.Errorf("the copy on the primary %s is not sound", primary)
	}
	return nil
}

// withoutAway returns the tree without the other members that are away or given up: they may never return.
func withoutAway(c *status.Context, census pool.Census) status.Tree {
	t := c.Tree
	r := c.Resource()
	lost := pool.Hosts(census.In(pool.Lost))
	var gone []change.Op
	for _, m := range symlinktree.Members(t, r) {
		if m == c.Node || m == c.Designated() {
			continue
		}
		if c.Silent(m) || slices.Contains(lost, m) || schema.GivenUp(t, r, m) {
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
