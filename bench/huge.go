package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"mars/internal/testkit/overlay"
	"mars/internal/testkit/realnode"
)

// hugeRun measures whether cost follows the changes of a resource, and not its size or its age.
type hugeRun struct {
	table
	o           options
	node, tenth *agedNode // tenth has the same history on a tenth of the size
	peakMemory  int64     // of each marsd that has ended
}

// agedRow is a measurement on a resource with a long recovery window.
type agedRow struct {
	name       string
	needsTenth bool
	measure    step
}

// hugeTable measures a resource of terabytes with a recovery window of a month.
func hugeTable(ctx context.Context, o options, bin string, rep *report) error {
	r := &hugeRun{o: o, table: table{Head: []string{"what", "result", "goal", "measured"},
		Title: fmt.Sprintf("%.3g TiB, %d periods with %d scattered writes of 4 KiB", float64(o.hugeSize)/(1<<40), o.hugePeriods, o.hugeWrites)}}
	rows := slices.DeleteFunc([]agedRow{
		{"huge-space", false, r.space},
		{"huge-read", false, r.reads},
		{"huge-merge", true, r.bothSizes("merge", (*agedNode).merge)},
		{"huge-backup", true, r.bothSizes("second backup", (*agedNode).secondBackup)},
		{"huge-rewind", true, r.bothSizes("rollback", (*agedNode).rewind)},
		{"huge-clone", true, r.bothSizes("clone", (*agedNode).clone)},
		{"huge-start", false, r.starts},
		{"huge-fstrim", false, r.secondTrim},
	}, func(row agedRow) bool { return !o.rows.MatchString(row.name) })
	err := r.measureAged(ctx, rows)
	if err == nil && o.rows.MatchString("huge-emergency") {
		err = r.emergencies(ctx, bin)
	}
	if r.Rows != nil {
		r.row("peak memory of marsd in these rows, MiB", inMiB(r.peakMemory), 256, "-")
		rep.add(&r.table)
	}
	return err
}

// measureAged lets the nodes age, and measures the rows on them.
func (r *hugeRun) measureAged(ctx context.Context, rows []agedRow) error {
	if len(rows) == 0 {
		return nil
	}
	if r.o.programs != "" {
		fmt.Fprintln(os.Stderr, "bench: -programs leaves out the huge rows with a recovery window, which need a build with a shifted clock")
		return nil
	}
	bin, err := buildWithClock(r.o)
	if err != nil {
		return err
	}
	r.node, r.tenth = newAgedNode(r.o, r.o.hugeSize), newAgedNode(r.o, r.o.hugeSize/10)
	nodes := []*agedNode{r.node}
	if slices.ContainsFunc(rows, func(row agedRow) bool { return row.needsTenth }) {
		nodes = append(nodes, r.tenth)
	}
	var aging []step
	for _, n := range nodes {
		defer n.remove()
		if err := n.prepare(bin); err != nil {
			return err
		}
		defer r.kill(n.marsNode)
		aging = append(aging, n.age)
	}
	if err := together(ctx, aging...); err != nil {
		return fmt.Errorf("write the recovery window of the huge rows: %w", err)
	}
	for _, n := range nodes { // with the default settings
		r.stop(n.marsNode)
		if err := inOrder(ctx, n.daemon, n.answers); err != nil {
			return err
		}
	}
	for _, row := range rows {
		if err := row.measure(ctx); err != nil {
			return fmt.Errorf("%s: %w", row.name, err)
		}
	}
	return nil
}

// buildWithClock builds programs that follow a realnode.Calendar, and returns their directory.
func buildWithClock(o options) (string, error) {
	dir, err := tempIn(o, "clock")
	if err != nil {
		return "", err
	}
	tc, err := overlay.FindToolchain()
	if err != nil {
		return "", err
	}
	flag, err := overlay.Write(dir, tc.ClockPatches())
	if err != nil {
		return "", err
	}
	bin := filepath.Join(dir, "bin")
	return bin, realnode.BuildWith(tc.Go, bin, []string{flag}, realnode.Marsd, realnode.Marsadm)
}

// ratioRow adds the largest ratio of processor time, bytes and calls.
func (r *hugeRun) ratioRow(what string, w, ref realnode.Work) {
	ratio := max(w.Time.Seconds()/ref.Time.Seconds(), float64(w.Read+w.Written)/float64(ref.Read+ref.Written),
		float64(w.Calls)/float64(ref.Calls))
	r.row(what, ratio, 2, workText(w)+" / "+workText(ref))
}

func workText(w realnode.Work) string {
	return fmt.Sprintf("%v CPU, %.0f MiB, %d calls", w.Time.Round(time.Millisecond), inMiB(w.Read+w.Written), w.Calls)
}

func inMiB(bytes int64) float64 { return float64(bytes) / (1 << 20) }

// stop ends marsd cleanly, and notes its memory.
func (r *hugeRun) stop(n *marsNode) {
	r.peakMemory = max(r.peakMemory, n.usage().PeakMemory)
	n.stop()
}

// kill is stop with SIGKILL. It does nothing unless marsd runs.
func (r *hugeRun) kill(n *marsNode) {
	if n.proc.Running() {
		r.peakMemory = max(r.peakMemory, n.usage().PeakMemory)
		n.proc.Kill()
	}
}
