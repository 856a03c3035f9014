package main

import (
	"context"
	"os"
	"time"

	"mars/internal/format/value"
	"mars/internal/testkit/packetpath"
	"mars/internal/testkit/realnode"
)

// failOverInResync kills the primary in the middle of an automatic resync, and counts what the member reads from then on
// from its disk, its logs and the network.
func (c *smallCluster) failOverInResync(ctx context.Context) error {
	err := inOrder(ctx, c.shrinkRoots(c.a, c.b, c.far), c.form, c.a.command("set-auto-resync", "r0", "on"), c.far.kill,
		c.outdateFar, c.a.command("set-traffic-limit", "sync", "2048"), c.far.daemon, c.far.hasCopied(c.hotBytes()/4), c.a.kill)
	if err != nil {
		return err
	}
	before := c.far.usage().Read
	if err := inOrder(ctx, c.b.command("failover", "r0"), c.far.reaches(c.b)); err != nil {
		return err
	}
	read := c.far.usage().Read - before
	c.row("a failover without loss in the middle of a resync", "reads at most twice the changed bytes",
		"%.1f MiB for %.1f MiB: **%.2f** times", inMiB(read), inMiB(c.hotBytes()), float64(read)/float64(c.hotBytes()))
	return realnode.CompareDisks(c.b.disk, c.far.disk)
}

// hasCopied waits until a resync has passed an offset, and has not finished.
func (n *marsNode) hasCopied(offset int64) step {
	return func(context.Context) error {
		return n.proc.Await(5*time.Minute, n.Name+" has copied a part", func() bool {
			cursor := n.Link("resource-r0/syncstatus-" + n.Name)
			return cursor != n.Link("resource-r0/size") && value.LeadingInt(cursor) >= offset
		})
	}
}

// resyncSite compares the traffic on the WAN for the resyncs of two replicas in the west with that for one.
func (c *smallCluster) resyncSite(ctx context.Context) (err error) {
	c.b, err = c.newNode(c.bin, "noded", packetpath.West)
	if err != nil {
		return err
	}
	var one, two int64
	err = inOrder(ctx, c.a.labelSite("east"), c.b.labelSite("west"), c.far.labelSite("west"), c.shrinkRoots(c.a), c.form,
		c.a.command("set-auto-resync", "r0", "on"),
		c.b.kill, c.far.kill, c.outdateWest(1), c.resyncOverWAN(&two, c.b, c.far),
		c.b.kill, c.far.kill, c.outdateWest(2), c.resyncOverWAN(&one, c.far))
	if err != nil {
		return err
	}
	c.row("two replicas of one site resync", "1.2 times the bytes of one on the WAN",
		"%.1f MiB of packets, and %.1f MiB for one: **%.2f** times", inMiB(two), inMiB(one), float64(two)/float64(one))
	return nil
}

// labelSite gives a node a pool, whose label names its site.
func (n *marsNode) labelSite(site string) step {
	return func(context.Context) error {
		n.Args = append(n.Args, "--pools", "default dir="+n.Path("pool")+" site="+site)
		return os.Mkdir(n.Path("pool"), 0o700)
	}
}

// outdateWest changes the hot range, with twice as much log as /mars can hold.
func (c *smallCluster) outdateWest(seed byte) step {
	return func(ctx context.Context) error {
		for range 2 * c.o.absenceRoot / c.hotBytes() {
			if err := c.burst(ctx, seed); err != nil {
				return err
			}
		}
		return nil
	}
}

// resyncOverWAN starts absent members at the same time, and counts the bytes to the west until they are up to date.
func (c *smallCluster) resyncOverWAN(sent *int64, members ...*marsNode) step {
	return func(ctx context.Context) error {
		c.path.Set(packetpath.Shape{RoundTrip: packetpath.Distant, Rate: c.o.distanceMbit * packetpath.Mbit, Queue: time.Second})
		defer c.path.Set(packetpath.Shape{})
		c.path.Reset()
		var starts, checks []step
		for _, n := range members {
			starts = append(starts, n.daemon)
			checks = append(checks, n.reaches(c.a), c.equal(n))
		}
		if err := together(ctx, starts...); err != nil {
			return err
		}
		err := inOrder(ctx, checks...)
		*sent = c.path.Carried(packetpath.East, packetpath.West).Bytes
		return err
	}
}
