package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"mars/internal/testkit/realnode"
)

// queuedResyncs is how many resources resyncMany outdates at once.
const queuedResyncs = 20

// resyncMany lets a member rejoin whose pre-resync snapshots need five times its /mars together.
func (c *smallCluster) resyncMany(ctx context.Context) error {
	if err := inOrder(ctx, c.shrinkRoots(c.b), c.form); err != nil {
		return err
	}
	size := 5 * c.o.absenceRoot / queuedResyncs
	var add, outdate, await []step
	for i := range queuedResyncs {
		r := fmt.Sprint("queued", i)
		add = append(add, c.addResource(r, size), c.awaitEqual(r))
		outdate = append(outdate, c.overwriteUnlogged(r, size))
		await = append(await, c.awaitEqual(r))
	}
	if err := inOrder(ctx, append(append(add, c.b.kill), outdate...)...); err != nil {
		return err
	}
	began := time.Now()
	if err := inOrder(ctx, append([]step{c.b.daemon}, await...)...); err != nil {
		return err
	}
	if strings.Contains(c.b.LogFile().Text(), "space on the file system of the logs") {
		return fmt.Errorf("the space for logs has run short:\n%s", c.b.LogFile().Tail(30))
	}
	c.row(fmt.Sprintf("%d resyncs of one node need five times its /mars", queuedResyncs), "no command, no emergency mode",
		"all finish in **%.0f s**; the space for logs stays at level 0", time.Since(began).Seconds())
	return nil
}

// addResource creates a resource full of data on a, with a replica on b that resyncs automatically.
func (c *smallCluster) addResource(r string, size int64) step {
	return func(ctx context.Context) error {
		replica, err := c.b.SparseDisk(r, size)
		if err := errors.Join(err, noise(c.a.Path(r), size, 1)); err != nil {
			return err
		}
		return inOrder(ctx, c.a.command("create-resource", r, c.a.Path(r)), c.a.command("set-auto-resync", r, "on"),
			c.b.command("join-resource", r, replica))
	}
}

// overwriteUnlogged changes each block of a resource in emergency mode, so that its replica needs a resync.
func (c *smallCluster) overwriteUnlogged(r string, size int64) step {
	const block = 64 << 10
	return func(ctx context.Context) error {
		if err := c.a.command("set-emergency-limit", r, "100")(ctx); err != nil {
			return err
		}
		bypasses := func() bool { return c.a.Link("resource-"+r+"/actual-"+c.a.Name+"/is-emergency") == "1" }
		if err := c.a.proc.Await(time.Minute, r+" is in emergency mode", bypasses); err != nil {
			return err
		}
		if err := c.a.Scatter(ctx, r, int(size/block), block, 2); err != nil {
			return err
		}
		return c.a.command("set-emergency-limit", r, "0")(ctx)
	}
}

// awaitEqual waits until b has the position and the content of a in an idle resource.
func (c *smallCluster) awaitEqual(r string) step {
	own := func(n *marsNode, link string) string { return n.Link("resource-" + r + "/" + link + "-" + n.Name) }
	return func(context.Context) error {
		err := c.b.proc.Await(10*time.Minute, c.b.Name+" has all data of "+r, func() bool {
			return own(c.b, "syncstatus") == c.b.Link("resource-"+r+"/size") && own(c.b, "replay") == own(c.a, "replay") &&
				c.b.Link("resource-"+r+"/actual-"+c.b.Name+"/is-syncing") == "0"
		})
		if err != nil {
			return err
		}
		return realnode.CompareDisks(c.a.Path(r), c.b.Path(r))
	}
}
