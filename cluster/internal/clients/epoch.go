package clients

import (
	"mars/internal/schema"
	"mars/internal/takeover"
	"mars/logfile"
	"mars/symlinktree"
)

// NewEpoch records that the content is about to go back in time.
func (g *Registry) NewEpoch() error { return g.setEpoch(g.r.Tree.Clock().Now()) }

func (g *Registry) setEpoch(epoch symlinktree.Stamp) error {
	if err := g.r.Tree.Touch(schema.Epoch.Of(g.r.Res, g.r.Node).To(epoch)); err != nil {
		return err
	}
	return g.r.Tree.SyncDir(schema.StatusDir.Of(g.r.Res, g.r.Node).Path)
}

// BecomePrimary sets the epoch before this node begins the log next after the log current.
func (g *Registry) BecomePrimary(current, next logfile.Name) error {
	s, res, node := g.r.Links(), g.r.Res, g.r.Node
	own, previous := schema.Epoch.Of(res, node).Read(s), schema.Epoch.Of(res, current.Host).Get(s)
	// An administrator has accepted a damaged log, another disk or a restored machine.
	replaced := max(schema.GiveUp.Of(res, node).Read(s).Stamp, schema.Unconfirmed.Of(res, node).Read(s).Stamp) > own.Stamp
	recreated := current == next && g.NeedsPolling() // processes have had a deleted resource of this name
	switch {
	case current.Host == node && (replaced || recreated), current.Host != node && mayLoseWrites(s, res, node, current):
		return g.NewEpoch()
	case previous != own.V || replaced:
		return g.setEpoch(previous)
	}
	return nil
}

// mayLoseWrites reports whether the writer of the log current can have flushed writes that node does not get, or an
// epoch that is not known any more.
func mayLoseWrites(s *symlinktree.Snapshot, r symlinktree.Resource, node string, current logfile.Name) bool {
	if !schema.Disk.Of(r, current.Host).Exists(s) {
		return true
	}
	if l := schema.Lossless.Of(r, node).Read(s); l.V && l.Stamp > schema.Primary.Of(r).Read(s).Stamp {
		return false
	}
	_, forced := takeover.Accepted(s, r, node, current)
	return forced || schema.IsPrimary.Of(r, current.Host).Get(s) || schema.GiveUp.Of(r, node).Get(s).Log == current
}
