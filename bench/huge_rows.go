package main

import (
	"context"
	"fmt"
	"maps"
	"time"

	"mars/internal/sys/wait"
	"mars/internal/testkit/realnode"
)

func (n *marsNode) usage() realnode.Usage { return realnode.UsageOf(n.proc.Pid) }

// rests waits for a second in which marsd does little more than its heartbeat.
func (n *marsNode) rests(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	for {
		before := n.usage().Work
		if err := wait.Sleep(ctx, time.Second); err != nil {
			return fmt.Errorf("wait until marsd is idle: %w", err)
		}
		if w := n.usage().Sub(before); w.Calls < 100 && w.Time < 50*time.Millisecond {
			return nil
		}
	}
}

// counted stores the work of marsd for some steps, including what they leave to the background.
func (n *marsNode) counted(w *realnode.Work, steps ...step) step {
	return func(ctx context.Context) error {
		if err := inOrder(ctx, n.drain, n.rests); err != nil {
			return err
		}
		before := n.usage().Work
		err := inOrder(ctx, append(steps, n.rests)...)
		*w = n.usage().Sub(before)
		return err
	}
}

func (r *hugeRun) space(ctx context.Context) error {
	if err := r.node.rests(ctx); err != nil {
		return err
	}
	used, written := inMiB(r.node.recoveryWindowBytes()), inMiB(int64(r.o.hugePeriods*r.o.hugeWrites)*smallBlock)
	r.row("space of the recovery window / written bytes", used/written, 2.1, fmt.Sprintf("%.0f MiB / %.0f MiB", used, written))
	return nil
}

// reads compares both ends of the recovery window. Only a search through all periods shows that a block is unchanged.
func (r *hugeRun) reads(ctx context.Context) error {
	n := r.node
	var oldHot, newHot, oldCold, newCold realnode.Work
	if err := inOrder(ctx, n.command("mark", "r0", "newest"),
		n.command("snapshot", "r0", "old", "--at=oldest"), n.command("snapshot", "r0", "new", "--at=newest"),
		n.read("r0", n.hot[:sampleSize], n.lastVersion), n.read("r0", n.cold, firstVersion), // into the page cache
		n.counted(&oldHot, n.read("r0@old", n.hot[:sampleSize], firstVersion)),
		n.counted(&newHot, n.read("r0@new", n.hot[:sampleSize], n.lastVersion)),
		n.counted(&oldCold, n.read("r0@old", n.cold, firstVersion)),
		n.counted(&newCold, n.read("r0@new", n.cold, firstVersion)),
		n.command("snapshot-delete", "r0", "old"), n.command("snapshot-delete", "r0", "new")); err != nil {
		return err
	}
	r.ratioRow("reads of overwritten blocks, oldest / newest recovery point", oldHot, newHot)
	r.ratioRow("reads of unchanged blocks, oldest / newest recovery point", oldCold, newCold)
	return nil
}

func (r *hugeRun) starts(ctx context.Context) error {
	n := r.node
	for _, end := range []struct {
		name string
		run  func(*marsNode)
	}{{"stop", r.stop}, {"kill", r.kill}} {
		if err := n.change(r.o.hugeWrites)(ctx); err != nil {
			return err
		}
		end.run(n.marsNode)
		begin := time.Now()
		if err := inOrder(ctx, n.daemon, n.answers); err != nil {
			return err
		}
		r.row("from the start of marsd to the first read after a "+end.name+", s", time.Since(begin).Seconds(), 2, workText(n.usage().Work))
	}
	return n.hasPoints(r.o.hugePeriods)(ctx)
}

// answers waits until a read succeeds.
func (n *agedNode) answers(ctx context.Context) error {
	return n.proc.Await(10*time.Minute, "a read succeeds", func() bool { return n.read("r0", n.cold[:1], firstVersion)(ctx) == nil })
}

// secondTrim sends the requests of fstrim before and after the life of some files in the free space.
func (r *hugeRun) secondTrim(ctx context.Context) error {
	n := r.node
	var w realnode.Work
	if err := inOrder(ctx, n.trimFrom(n.size/2), n.write(n.free), n.command("snapshot", "r0", "untrimmed"),
		n.counted(&w, n.trimFrom(n.size/2), n.drain),
		n.hasPoints(r.o.hugePeriods), n.read("r0@untrimmed", n.free, firstVersion)); err != nil {
		return err
	}
	r.row("second `fstrim`: bytes read / written since the first", float64(w.Read)/(sampleSize*smallBlock), 2, workText(w))
	return nil
}

// bothSizes compares the work for one operation on both nodes.
func (r *hugeRun) bothSizes(what string, measure func(*agedNode, context.Context, *realnode.Work) error) step {
	return func(ctx context.Context) error {
		var work [2]realnode.Work
		for i, n := range []*agedNode{r.node, r.tenth} {
			if err := measure(n, ctx, &work[i]); err != nil {
				return err
			}
		}
		r.ratioRow(what+" / the same on a tenth of the size", work[0], work[1])
		return nil
	}
}

// merge deletes a snapshot whose period has the changes of an hour.
func (n *agedNode) merge(ctx context.Context, w *realnode.Work) error {
	return inOrder(ctx, n.command("snapshot", "r0", "merged"), n.change(n.o.hugeWrites),
		n.counted(w, n.command("snapshot-delete", "r0", "merged")))
}

func (n *agedNode) secondBackup(ctx context.Context, w *realnode.Work) error {
	backup := n.command("backup", "r0", n.Path("target"), "--no-encryption")
	return inOrder(ctx, backup, n.change(changeSize), n.counted(w, backup))
}

func (n *agedNode) rewind(ctx context.Context, w *realnode.Work) error {
	marked := maps.Clone(n.versions)
	if err := inOrder(ctx, n.command("mark", "r0", "good"), n.change(changeSize),
		n.counted(w, n.command("rewind", "r0", "--to=good"), n.drain)); err != nil {
		return err
	}
	n.versions = marked
	return n.read("r0", n.hot[:sampleSize], n.lastVersion)(ctx)
}

func (n *agedNode) clone(ctx context.Context, w *realnode.Work) error {
	return inOrder(ctx, n.counted(w, n.command("clone", "r0", "r1", "--copies=1"), n.command("consistent", "r1", "--", "true")),
		n.read("r1", n.hot[:sampleSize], n.lastVersion))
}
