package rules

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/model/pool"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// NeedsResync reports whether marsd has to resync the copy of this node, because it lacks writes that are in no log.
func NeedsResync(c *status.Context) bool {
	t, r := c.Tree, c.Resource()
	if !member.ResyncsByItself(t, r) || member.Read(t, r, c.Node).Copied() == 0 || c.Designated() == c.Node {
		return false
	}
	// After a complete copy the next resync compares only what has changed since.
	syncs := schema.IsSyncing.Of(r, c.Node).Get(t) || member.SyncPauses(t, r, c.Node)
	if syncs || schema.HasEmergency.Of(r, c.Designated()).Get(t) {
		return false
	}
	// An inconsistent replica before a gap starts over without an invalidation.
	usable := member.Read(t, r, c.Node).HasContent()
	return pool.Outdated(t, r, c.Node) || (usable && c.BehindHole(c.Node) != "")
}

// CheckResync returns why marsd leaves the invalidation of the copy of this node to the administrator.
func CheckResync(c *status.Context) error {
	t := c.Tree
	r := c.Resource()
	primary := c.Designated()
	census := CensusOf(c)
	if err := CheckUnattended(c, withoutAway(c, census)); err != nil {
		return err
	}
	switch kind := history.Read(t, r).Relate(c.Node, primary).Kind; {
	case !slices.Contains(pool.Hosts(census.List), c.Node):
		return errors.New("this is a backup node")
	case kind != history.Behind && kind != history.BeforeGap:
		return fmt.Errorf("it can have writes that %s lacks", primary)
	case !Serves(t, r, primary) || !slices.Contains(intactHosts(c, census), primary):
		return fmt.Errorf("the copy on the primary %s is not healthy", primary)
	}
	return nil
}

// withoutAway returns the tree without the other members that are away or for which no logs are kept, because they may
// never rejoin.
func withoutAway(c *status.Context, census pool.Census) symlinktree.Reader {
	t := c.Tree
	r := c.Resource()
	lost := pool.Hosts(census.In(pool.Failed))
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

// HasOtherSecondary reports whether a further secondary can be promoted during a resync of this node.
func HasOtherSecondary(c *status.Context) bool {
	return slices.ContainsFunc(intactHosts(c, CensusOf(c)), func(m string) bool { return m != c.Node && m != c.Designated() })
}

// AwaitsPreResyncSnapshot reports whether the automatic resync of this node needs a pre-resync snapshot even beside
// another secondary. With --replace-after the number of copies comes first.
func AwaitsPreResyncSnapshot(c *status.Context) bool {
	return pool.GracePeriod(c.Tree, c.Resource()) == 0 && hasStateToKeep(c)
}

// hasStateToKeep is false if the disk of this node has only a part of its last writes.
func hasStateToKeep(c *status.Context) bool {
	return schema.Replay.Of(c.Resource(), c.Node).Get(c.Tree).Len == 0
}

// keepAgainAfter is the time between two attempts to take a pre-resync snapshot. Each attempt closes the disk briefly.
const keepAgainAfter = 5 * time.Minute

// RetriesResync reports whether an invalidation that was refused some time ago, with that ResyncBasis, is tried again.
// No link tells when there is space for a pre-resync snapshot.
func RetriesResync(c *status.Context, basis string, ago time.Duration) bool {
	return basis != ResyncBasis(c) || (hasStateToKeep(c) && ago >= keepAgainAfter)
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
	return fmt.Sprint(schema.Replay.Of(r, c.Node).Get(t).Start(), snapshots, HasOtherSecondary(c))
}
