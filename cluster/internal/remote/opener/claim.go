package opener

import (
	"context"
	"slices"

	"mars/cluster/export"
	"mars/cluster/internal/remote"
	"mars/cluster/internal/replica"
	"mars/cluster/internal/state/planning"
	"mars/cluster/local"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// A claim proves that a device has no hidden user. It makes a mount at the same moment fail, so marsd claims a device
// only if a decision depends on that.

// claimState is what the claims of this node's devices have shown.
type claimState struct {
	holds   bool   // at the start of this round the devices provably had no user
	counted uint64 // see schema.OpenedState
	due     uint64 // the successor for which this round has counted the users
	retry   local.Backoff
}

// successor returns the newest migration to another node that has not got the right to write; 0 if there is none.
func (p *Part) successor(list []remote.Opening) (id uint64) {
	for _, o := range list {
		if o.Migrate && o.Host != p.Node && !o.State.Writes && !o.State.Superseded {
			id = o.ID
		}
	}
	return id
}

// needsClaim reports whether a decision waits for a claim.
func (p *Part) needsClaim(s *symlinktree.Snapshot, list []remote.Opening) bool {
	switch {
	case p.successor(list) > p.claims.counted: // its command refuses a hidden file system
		return true
	case !p.logging || !p.designated(s):
		return false
	case p.own != nil:
		return p.own.ending
	}
	return p.Gate.Writer() != 0 || slices.ContainsFunc(list, func(o remote.Opening) bool {
		if o.Host == p.Node {
			return o.ReadOnly
		}
		return !o.ReadOnly && !o.Auto && (!o.Migrate || o.Owner != "" || o.FromPrimary)
	})
}

// finishCount admits the successor unless the reported users can include a file system. A hidden one is reported only for
// seconds after a claim, so a command that has missed it has to wait for the next claim.
func (p *Part) finishCount() {
	if due := p.claims.due; due > p.claims.counted {
		if users := p.Devices.Summary().Users; !schema.HasFileSystem(users) && !schema.OnlyKernelWrites(users) {
			p.claims.counted = due
		}
	}
	p.claims.due = 0
}

// claim returns the transition that claims the devices; nil if none is due.
func (p *Part) claim(s *symlinktree.Snapshot, f *planning.Facts, list []remote.Opening, unused bool) replica.Transition {
	if !unused || p.Gate.Claimed() {
		p.claims.due = p.successor(list)
		p.claims.counted = min(p.claims.counted, p.claims.due)
		return nil
	}
	if f.Closing || p.claims.retry.Reason() != "" || !p.needsClaim(s, list) {
		return nil
	}
	return func(ctx context.Context) (func(), error) {
		ctx, cancel := context.WithTimeout(ctx, export.Patience)
		defer cancel()
		if err := p.Gate.Claim(func() error { return p.Devices.Claim(ctx) }); err != nil {
			p.Log.Info("cannot claim the device", logkey.Err, err)
		}
		if !p.Gate.Claimed() {
			return func() { p.claims.retry.Fail("the device is in use", p.Wake) }, nil
		}
		return p.claims.retry.OK, nil
	}
}
