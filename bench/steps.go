package main

import (
	"cmp"
	"context"
	"sync"
	"time"
)

// step is a part of a measurement or of its preparation.
type step func(context.Context) error

// inOrder runs steps until one fails.
func inOrder(ctx context.Context, steps ...step) error {
	for _, s := range steps {
		if err := s(ctx); err != nil {
			return err
		}
	}
	return nil
}

// together runs up to 32 steps at a time.
func together(ctx context.Context, steps ...step) error {
	var running sync.WaitGroup
	var errs [32]error
	for worker := range errs {
		running.Go(func() {
			for i := worker; i < len(steps) && errs[worker] == nil; i += len(errs) {
				errs[worker] = steps[i](ctx)
			}
		})
	}
	running.Wait()
	return cmp.Or(errs[:]...)
}

// command runs marsadm.
func (n *marsNode) command(args ...string) step {
	return func(ctx context.Context) error { return n.admAll(ctx, args) }
}

// drain waits until the disk has all writes.
func (n *marsNode) drain(ctx context.Context) error {
	return n.admAll(ctx, []string{"consistent", "r0", "--", "true"})
}

// shows waits until a macro has the value.
func (n *marsNode) shows(macro, want string) step {
	return func(ctx context.Context) error { return n.view(ctx, macro, want) }
}

// noisyDisk creates the disk with incompressible data.
func (n *marsNode) noisyDisk(size int64, seed uint64) step {
	return func(context.Context) error { return noise(n.disk, size, seed) }
}

// writeScattered writes blocks all over the device, and waits until the disk has them.
func (n *marsNode) writeScattered(count, blockSize int, seed byte) step {
	return func(ctx context.Context) error {
		if err := n.Scatter(ctx, "r0", count, blockSize, seed); err != nil {
			return err
		}
		return n.drain(ctx)
	}
}

// reaches waits until n is consistent at the position of an idle primary. It polls links, because marsadm would take
// processor time from the nodes.
func (n *marsNode) reaches(primary *marsNode) step {
	own := func(n *marsNode, link string) string { return n.Link("resource-r0/" + link + "-" + n.Name) }
	return func(ctx context.Context) error {
		if err := n.proc.Await(10*time.Minute, n.Name+" has all data", func() bool {
			return own(n, "syncstatus") == n.Link("resource-r0/size") && own(n, "replay") == own(primary, "replay")
		}); err != nil {
			return err
		}
		return n.view(ctx, "is-consistent", "1")
	}
}
