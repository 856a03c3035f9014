package clients

import (
	"slices"

	"mars/cluster/model/failover"
	"mars/cluster/model/member"
	"mars/cluster/model/remote"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// NewEpoch records that the content is about to go back in time.
func (g *Registry) NewEpoch() error {
	if err := g.endReconnects(); err != nil {
		return err
	}
	return g.setEpoch(g.r.Tree.Clock().Now())
}

// AdoptEpoch gives a diskless client the epoch of its primary. The clients of the epoch proven move to the new one,
// because the attachment has checked that none of their writes is gone.
func (g *Registry) AdoptEpoch(epoch, proven symlinktree.Stamp) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if proven != epoch {
		for _, p := range g.processes.list {
			if p.Epoch == proven {
				p.Epoch = epoch
			}
		}
		g.processes.save()
		for _, r := range g.addresses.recordsOf(g.r.Node) {
			if r.epoch == proven && r.since >= g.validity().admitted {
				g.addresses.write(r.address, epoch)
			}
		}
	}
	if g.validity().epoch == epoch {
		return nil
	}
	return g.setEpoch(epoch)
}

func (g *Registry) setEpoch(epoch symlinktree.Stamp) error {
	if err := g.r.Tree.Touch(schema.Epoch.Of(g.r.Res, g.r.Node).To(epoch)); err != nil {
		return err
	}
	return g.addresses.sync()
}

// BecomePrimary sets the epoch before this node begins the log next after the log current.
func (g *Registry) BecomePrimary(current, next logfile.Name) error {
	s := g.linksForPromotion()
	res := g.r.Res
	node := g.r.Node
	g.noteConnected()
	if current.Host != node {
		g.forgetLeases()
	}
	end := g.log.End()
	keepsAnswered, leaseExpiry := g.keepsAnswered(s, end)
	needsProof := mayLoseUnflushed(s, res, node, current)
	if needsProof && !keepsAnswered {
		if err := g.refuseInherited(); err != nil {
			return err
		}
	}
	own, previous := schema.Epoch.Of(res, node).Read(s), schema.Epoch.Of(res, current.Host).Get(s)
	// An administrator has accepted a damaged log, another disk or a restored machine.
	replaced := max(schema.GiveUp.Of(res, node).Read(s).Stamp, member.Read(s, res, node).UnconfirmedSince()) > own.Stamp
	// Processes have had a deleted resource of this name.
	recreated := current == next && g.hasProcessBefore(schema.Disk.Of(res, node).Read(s).Stamp)
	lossless := isLossless(s, res, node) || (keepsAnswered && replacesInSync(s, res, node, end))
	switch {
	case current.Host == node && (replaced || recreated), mayLoseWrites(s, res, node, current, lossless):
		return g.NewEpoch()
	case current.Host != node && (previous != own.V || replaced):
		if err := g.setEpoch(previous); err != nil {
			return err
		}
	}
	if needsProof && keepsAnswered && !leaseExpiry.IsZero() {
		return g.limitInherited(leaseExpiry)
	}
	return nil
}

// linksForPromotion returns the links. It first reads those of a failover from the file system, because memory gets
// them late and in any order.
func (g *Registry) linksForPromotion() *symlinktree.Snapshot {
	_, err := g.r.Tree.Rescan(schema.TodoDir.Of(g.r.Res, g.r.Node).Path, schema.ResourceUserspaceDir.Of(g.r.Res).Path)
	if err != nil {
		g.r.Log.Warn("cannot read the links", logkey.Err, err)
	}
	return g.r.Links()
}

func (g *Registry) hasProcessBefore(stamp symlinktree.Stamp) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.ContainsFunc(g.processes.list, func(p *process) bool { return p.Since < stamp })
}

// mayLoseWrites reports whether an earlier primary may have flushed writes that node does not get, or had an epoch that
// is no longer known. current is the last log of node. lossless says that the failover is known to keep the flushed
// writes.
func mayLoseWrites(s *symlinktree.Snapshot, r symlinktree.Resource, node string, current logfile.Name, lossless bool) bool {
	designated := schema.Primary.Of(r).Read(s).Stamp
	_, forced := failover.Accepted(s, r, node, current)
	switch {
	case !schema.Disk.Of(r, current.Host).Exists(s):
		return true
	case lossless:
		return false
	case remote.HandedOver(s, r, current.Host): // node had the whole log by then
		return false
	case current.Host == node: // it takes the primary role back without the logs of its successor
		return forced && schema.PrevPrimary.Of(r).Exists(s) && designated > schema.Epoch.Of(r, node).Read(s).Stamp
	}
	return forced || schema.IsPrimary.Of(r, current.Host).Get(s) || schema.GiveUp.Of(r, node).Get(s).Log == current
}

// isLossless reports whether marsadm failover has found that promoting node keeps all flushed writes.
func isLossless(s *symlinktree.Snapshot, r symlinktree.Resource, node string) bool {
	lossless := schema.Lossless.Of(r, node).Read(s)
	return lossless.V && lossless.Stamp > schema.Primary.Of(r).Read(s).Stamp
}

// replacesInSync reports whether automatic failover promotes node at end, as a standby in synchronous mode. The old
// primary has then answered no FLUSH without node, and could not leave that mode without the voters.
func replacesInSync(s *symlinktree.Snapshot, r symlinktree.Resource, node string, end logfile.Position) bool {
	event, automatic := failover.AutomaticOf(schema.Role.Of(r, node).Get(s))
	return automatic && event.To == node && event.End == end.String() && event.MaxLoss == 0
}
