package diskless

import (
	"context"

	"mars/cluster/daemon/export"
	"mars/cluster/daemon/replica"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
)

// claimState is what the claims of this node's devices have shown.
type claimState struct {
	holds   bool   // at the start of this round the devices provably had no user
	counted uint64 // see schema.OpenedState
	due     uint64 // the successor for which this round has counted the users
	retry   replica.Backoff
}

// finishCount admits the successor unless the reported users can include a file system. A hidden file system is
// reported only for a few seconds after a claim, so a command that has missed the report has to wait for the next
// claim.
func (p *Part) finishCount() {
	if due := p.claims.due; due > p.claims.counted {
		if users := p.Devices.Summary().Users; !schema.HasFileSystem(users) && !schema.OnlyKernelWrites(users) {
			p.claims.counted = due
		}
	}
	p.claims.due = 0
}

// claim is the transition that proves that the devices have no hidden user.
func (p *Part) claim(ctx context.Context) (apply func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, export.CloseTimeout)
	defer cancel()
	if err := p.WriterLock.Claim(func() error { return p.Devices.Claim(ctx) }); err != nil {
		p.Log.Info("cannot claim the device", logkey.Err, err)
	}
	if !p.WriterLock.Claimed() {
		return func() { p.claims.retry.Fail("the device is in use", p.Wake) }, nil
	}
	return p.claims.retry.OK, nil
}
