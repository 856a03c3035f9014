package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"mars/symlinktree"
)

// logsPerCron is how many logs countLinks writes between two runs of cron.
const logsPerCron = 100

// countLinks writes many small logs while a member is detached, and compares the links after a tenth of them with
// those at the end.
func (c *smallCluster) countLinks(ctx context.Context) error {
	logs := c.o.absenceLogs
	var early, late linkCount
	err := inOrder(ctx, c.shrinkRoots(c.a), c.form, c.a.command("set-auto-resync", "r0", "on"), c.far.command("down", "r0"),
		c.outdateFar, c.writeLogs(logs/10), c.settledLinks(&early), c.writeLogs(logs-logs/10), c.settledLinks(&late),
		c.far.command("up", "r0"), c.far.reaches(c.a), c.equal(c.far))
	c.row(fmt.Sprintf("links after %d logs during an absence", logs), "flat", "**%d**, and %d recent tombstones; after %d logs %d and %d",
		late.live, late.tombstones, logs/10, early.live, early.tombstones)
	return err
}

// writeLogs writes logs of one block each.
func (c *smallCluster) writeLogs(count int) step {
	return func(ctx context.Context) error {
		for i := range count {
			if err := c.a.Scatter(ctx, "r0", 1, smallBlock, byte(i)); err != nil {
				return err
			}
			if err := c.a.admAll(ctx, []string{"log-rotate", "r0", "--force"}); err != nil {
				return err
			}
			if i%logsPerCron == 0 {
				if err := c.cron(ctx); err != nil {
					return err
				}
			}
		}
		return c.b.reaches(c.a)(ctx)
	}
}

// cron runs with a short window, because a day's logs are written in seconds.
func (c *smallCluster) cron(ctx context.Context) error {
	return together(ctx, c.a.command("cron", "--window=1"), c.b.command("cron", "--window=1"), c.far.command("cron", "--window=1"))
}

// linkCount has the links of a resource. A tombstone stays until all nodes have reported its arrival, so their number
// follows the rate of logs.
type linkCount struct{ live, tombstones int }

// settledLinks counts the links of the primary after cron has had the time to delete logs and compact their links.
func (c *smallCluster) settledLinks(count *linkCount) step {
	const cleanupTime = 15 * time.Second
	return func(ctx context.Context) error {
		for began := time.Now(); time.Since(began) < cleanupTime; {
			if err := c.cron(ctx); err != nil {
				return err
			}
		}
		dir := filepath.Join(c.a.Root(), "resource-r0")
		entries, err := os.ReadDir(dir)
		for _, e := range entries {
			target, notLink := os.Readlink(filepath.Join(dir, e.Name()))
			switch {
			case notLink != nil:
			case target == symlinktree.Deleted:
				count.tombstones++
			default:
				count.live++
			}
		}
		return err
	}
}
