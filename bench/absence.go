package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"mars/internal/testkit/packetpath"
	"mars/internal/testkit/realnode"
)

// absenceTable measures what a small /mars and an absent member cost. Each measurement runs once, on new nodes.
func absenceTable(ctx context.Context, o options, bin string, rep *report) error {
	t := &table{Title: fmt.Sprintf("With a /mars of %d MiB", o.absenceRoot>>20), Head: []string{"row", "result", "goal"}}
	for _, row := range []struct {
		name    string
		measure func(*smallCluster, context.Context) error
	}{
		{"absence-none", (*smallCluster).keepUp},
		{"absence-return", (*smallCluster).leaveAndReturn},
		{"absence-record", (*smallCluster).recordSize},
		{"resync-queue", (*smallCluster).resyncMany},
		{"resync-links", (*smallCluster).countLinks},
		{"resync-failover", (*smallCluster).failOverInResync},
		{"resync-site", (*smallCluster).resyncSite},
	} {
		if !o.rows.MatchString(row.name) {
			continue
		}
		c := &smallCluster{o: o, table: t}
		err := c.prepare(bin)
		if err == nil {
			err = row.measure(c, ctx)
		}
		if err := errors.Join(err, c.remove()); err != nil {
			return fmt.Errorf("%s: %w", row.name, err)
		}
	}
	if len(t.Rows) > 0 {
		rep.add(t)
	}
	return nil
}

func (c *smallCluster) row(name, goal, format string, args ...any) {
	c.table.Rows = append(c.table.Rows, []string{name, fmt.Sprintf(format, args...), goal})
}

// keepUp writes ten times /mars while all members run.
func (c *smallCluster) keepUp(ctx context.Context) error {
	var outcome string
	err := inOrder(ctx, c.shrinkRoots(c.a, c.b, c.far), c.form, c.flood(&outcome, c.b, c.far), c.equal(c.b), c.equal(c.far))
	c.row("all members keep up while ten times /mars is written", "no emergency mode, without cron", "%s", outcome)
	return err
}

// leaveAndReturn writes ten times /mars while one member is away, and lets it resync over a WAN. The recovery window of
// the other replica keeps all these writes, so its /mars is not small.
func (c *smallCluster) leaveAndReturn(ctx context.Context) error {
	var outcome string
	target := c.b.Path("archive")
	err := inOrder(ctx, c.shrinkRoots(c.a, c.far), c.form, c.a.command("set-auto-resync", "r0", "on"),
		c.b.keepRecoveryWindow, c.b.command("set-archive", "r0", target, "7d", "--no-encryption"), c.b.command("archive", "wait", "r0"),
		c.far.kill, c.flood(&outcome, c.b), c.equal(c.b), c.b.command("archive", "wait", "r0"))
	if err != nil {
		return err
	}
	inRecoveryWindow, inArchive, err := c.b.countGaps(ctx, target)
	if err != nil {
		return err
	}
	c.row("one of three is away while ten times /mars is written", "no emergency mode, no gap",
		"%s; %d gaps in the recovery window, %d in the archive", outcome, inRecoveryWindow, inArchive)
	if err := c.measureReturn(ctx, "its return at 150 ms", "no command, 1.2 times", c.hotBytes()); err != nil {
		return err
	}
	const scatteredWrites = 256
	err = inOrder(ctx, c.b.command("set-archive", "r0", "off"), c.far.kill, c.a.writeScattered(scatteredWrites, smallBlock, 1), c.outdateFar)
	if err != nil {
		return err
	}
	return c.measureReturn(ctx, "the same after scattered writes of 4 KiB", "at most a granule of 64 KiB each: 16 times",
		scatteredWrites*smallBlock)
}

// countGaps returns the numbers of gaps in the recovery window of a node, and in its archive.
func (n *marsNode) countGaps(ctx context.Context, target string) (inRecoveryWindow, inArchive int, err error) {
	var window struct{ Ranges []any }
	var archive struct {
		Resources []struct {
			Spans []struct {
				GapBefore string `json:"gap_before"`
			}
		}
	}
	err = errors.Join(n.decode(ctx, &window, "timeline", "r0"), n.decode(ctx, &archive, "archive", "list", target))
	if err != nil || len(window.Ranges) == 0 || len(archive.Resources) != 1 {
		return 0, 0, errors.Join(errors.New("the recovery window or the archive is not listed"), err)
	}
	for i, span := range archive.Resources[0].Spans {
		if i > 0 && span.GapBefore != "" { // no log leads to the first image
			inArchive++
		}
	}
	return len(window.Ranges) - 1, inArchive, nil
}

// decode runs marsadm with --json, and stores its output in result.
func (n *marsNode) decode(ctx context.Context, result any, args ...string) error {
	out, err := n.Marsadm(ctx, append(args, "--json")...).Output()
	if err != nil {
		return fmt.Errorf("marsadm %s: %w", strings.Join(args, " "), err)
	}
	return json.Unmarshal(out, result)
}

// measureReturn starts the absent member behind a WAN, and waits until it has the bytes that differ.
func (c *smallCluster) measureReturn(ctx context.Context, name, goal string, differ int64) error {
	c.path.Set(packetpath.Shape{RoundTrip: packetpath.Distant, Rate: c.o.distanceMbit * packetpath.Mbit, Queue: time.Second})
	defer c.path.Set(packetpath.Shape{})
	c.path.Reset()
	began := time.Now()
	var samples, withState int
	if err := inOrder(ctx, c.far.daemon, c.samplePreResyncSnapshot(&samples, &withState), c.far.reaches(c.a)); err != nil {
		return err
	}
	sent := c.path.Carried(packetpath.East, packetpath.West).Bytes
	c.row(name, goal+", always a pre-resync snapshot", "%.0f s; %.1f MiB of packets for %.1f MiB: **%.2f** times; a pre-resync snapshot in %d of %d samples",
		time.Since(began).Seconds(), inMiB(sent), inMiB(differ), float64(sent)/float64(differ), withState, samples)
	return realnode.CompareDisks(c.a.disk, c.far.disk)
}

// samplePreResyncSnapshot waits for the resync of the rejoining member, and counts how often that member offers its
// pre-resync snapshot meanwhile.
func (c *smallCluster) samplePreResyncSnapshot(samples, withState *int) step {
	n := c.far
	incomplete := func() bool { return n.Link("resource-r0/syncstatus-"+n.Name) != n.Link("resource-r0/size") }
	return func(context.Context) error {
		return n.proc.Await(5*time.Minute, n.Name+" resyncs by itself", func() bool {
			began := incomplete()
			state := n.Link("resource-r0/actual-" + n.Name + "/kept-state")
			if !began || !incomplete() {
				return *samples > 0
			}
			*samples++
			if strings.Contains(state, `"kept"`) {
				*withState++
			}
			return false
		})
	}
}

// recordSize measures the files of the record for a huge resource, before and after writes all over it.
func (c *smallCluster) recordSize(ctx context.Context) error {
	c.size = c.o.hugeSize
	var before, after int64
	measure := func(bytes *int64) step {
		return func(context.Context) error {
			for _, name := range []string{"written", "written-fine"} {
				info, err := os.Stat(filepath.Join(c.a.stateDir(), name))
				if err != nil {
					return err
				}
				*bytes += info.Size()
			}
			return nil
		}
	}
	err := inOrder(ctx, c.shrinkRoots(c.a), c.form, measure(&before), c.far.kill, c.a.writeScattered(1000, smallBlock, 1),
		c.outdateFar, measure(&after))
	c.row(fmt.Sprintf("the dirty bitmap for %d GiB", c.size>>30), "a fixed size", "%.1f MiB before an absence, %.1f MiB after it",
		inMiB(before), inMiB(after))
	return err
}
