package main

import (
	"context"
	"errors"
)

// rejoin measures two nodes with 1 TiB that have missed the same scattered writes, from the start of their marsd: a
// secondary, and in a new cluster an old primary. That has a hundredth as many lost writes, and needs invalidate.
func (p *distantPair) rejoin(ctx context.Context) (ours, catchUp transfer, err error) {
	const blockSize = 4096
	missed := p.o.distanceWrites
	err = inOrder(ctx, p.replicateTerabyte, p.b.kill, p.a.writeScattered(missed, blockSize, 1),
		p.timed(&catchUp, p.b.daemon, p.b.reaches(p.a)))
	if err == nil {
		p.stop()
		err = p.start(ctx)
	}
	if err != nil {
		return ours, catchUp, err
	}
	a, b := p.a, p.b
	err = inOrder(ctx, p.replicateTerabyte,
		b.command("pause-fetch", "r0"), b.shows("is-fetch", "0"), a.writeScattered(max(1, missed/100), blockSize, 2), a.kill,
		b.command("primary", "--force", "r0"), b.command("resume-fetch", "r0"), b.command("wait-resource", "r0", "is-device"),
		b.writeScattered(missed, blockSize, 1),
		p.timed(&ours, a.daemon, a.shows("get-primary", b.Name), a.shows("is-primary", "0"), a.command("invalidate", "r0"), a.reaches(b)),
		p.compare)
	return ours, catchUp, err
}

// replicateTerabyte creates r0 on sparse disks of both nodes.
func (p *distantPair) replicateTerabyte(ctx context.Context) error {
	_, errA := p.a.SparseDisk("disk", 1<<40)
	_, errB := p.b.SparseDisk("disk", 1<<40)
	if err := errors.Join(errA, errB); err != nil {
		return err
	}
	return inOrder(ctx, p.create, p.join)
}

// kill ends marsd with SIGKILL.
func (n *marsNode) kill(context.Context) error {
	n.proc.Kill()
	return nil
}
