package main

import (
	"context"
	"strings"
	"time"
)

// changedBlock is the size of the writes after the restore point.
const changedBlock = 64 << 10

// rewind measures a rollback on a to a recovery point that only b has. Half of the device has changed since, in
// scattered blocks.
func (p *distantPair) rewind(ctx context.Context) (ours, line transfer, err error) {
	a := p.a
	b := p.b
	changed := p.amount()
	err = inOrder(ctx, a.noisyDisk(2*changed, 1), b.noisyDisk(2*changed, 1), p.create, p.join,
		b.keepRecoveryWindow, a.command("mark", "r0", "good"), a.writeScattered(int(changed/changedBlock), changedBlock, 1), b.reaches(a),
		a.command("wait-cluster"), p.profiled(p.timed(&ours, a.command("rewind", "r0", "--to=good"))))
	return ours, p.atFullRate(changed), err
}

// move measures the move of the only replica with its recovery window, in which a quarter of the device has changed.
// The new node needs the device, the old data of the changed blocks, and the log of their writes.
func (p *distantPair) move(ctx context.Context) (ours, line transfer, err error) {
	a := p.a
	b := p.b
	blocks := p.amount() / 6 / changedBlock
	changed := blocks * changedBlock
	err = inOrder(ctx, a.noisyDisk(4*changed, 1), p.create,
		a.keepRecoveryWindow, a.command("mark", "r0", "good"), a.writeScattered(int(blocks), changedBlock, 1),
		p.profiled(p.timed(&ours, a.command("move", "r0", a.Name, b.Name))),
		b.command("snapshot", "r0", "moved", "--at=good"))
	return ours, p.atFullRate(6 * changed), err
}

// atFullRate returns the cost of so many bytes on a WAN that is always saturated.
func (p *distantPair) atFullRate(bytes int64) transfer {
	return transfer{seconds: float64(bytes) / float64(p.shape.Rate), bytes: bytes}
}

// keepRecoveryWindow sets a retention, and waits until the recovery window of the node has begun.
func (n *marsNode) keepRecoveryWindow(ctx context.Context) error {
	if _, err := n.adm(ctx, "set-retention", "r0", "1d"); err != nil {
		return err
	}
	return n.proc.Await(time.Minute, n.Name+" has a recovery window", func() bool {
		out, _ := n.adm(ctx, "timeline", "r0", "--json")
		return strings.Contains(out, `"growing": true`)
	})
}
