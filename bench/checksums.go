package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// checksumsRow is a load under which a pair of nodes with block checksums is compared with one without.
type checksumsRow struct {
	costRow
	goal     float64 // as a multiple of the rate without checksums
	uncached bool    // no checksum stays in memory, as on a disk that is too large for that
}

func checksumsRows() []checksumsRow {
	small := func(name string, reads int) costRow {
		return costRow{load: load{name: name, block: 4 << 10, reads: reads, depth: 32, conns: 1}}
	}
	large := func(name string, cold bool) costRow {
		return costRow{load: load{name: name, block: 1 << 20, reads: 100, seq: true, depth: 8, conns: 1}, cold: cold}
	}
	return []checksumsRow{
		{costRow: small("checksums-small-reads", 100), goal: 0.9},
		{costRow: small("checksums-small-writes", 0), goal: 0.9},
		{costRow: large("checksums-large-cached", false), goal: 0.7},
		{costRow: large("checksums-large-cold", true), goal: 0.95},
		{costRow: small("checksums-nocache-reads", 100), goal: 0.7, uncached: true},
		{costRow: small("checksums-nocache-writes", 0), goal: 0.7, uncached: true},
	}
}

// checksumsTable measures the selected checksums rows, each with new nodes.
func checksumsTable(ctx context.Context, o options, bin string, rep *report) error {
	o.size = o.costSize
	o.runtime = o.costTime
	rates := &table{Title: fmt.Sprintf("Block checksums, with a replica: %d rounds of up to %v on %d MiB", o.costRounds, o.costTime, o.size>>20),
		Head: []string{"load", "default", "checksums: off", "ratio", "goal"}}
	added := &table{Title: "I/O of the primary for each request, with --checksum-cache 0",
		Head: []string{"load", "figure", "default", "checksums: off", "added"}}
	for _, row := range checksumsRows() {
		if !o.rows.MatchString(row.name) {
			continue
		}
		rounds, err := row.measureRounds(ctx, o, row.sides(o, bin))
		if err != nil {
			return fmt.Errorf("%s: %w", row.name, err)
		}
		rates.Rows = append(rates.Rows, row.rateLine(rounds))
		if row.uncached {
			added.Rows = append(added.Rows, row.addedIOLines(rounds)...)
		}
	}
	if name := "checksums-database"; o.rows.MatchString(name) {
		o.rounds = o.costRounds
		measured, err := pgbenchInTurns(ctx, o, withChecksums(bin, true), withChecksums(bin, false))
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		rates.Rows = append(rates.Rows, lineWithGoal(name+", transactions/s of pgbench", measured[0], measured[1], 0.9))
	}
	for _, t := range []*table{rates, added} {
		if len(t.Rows) > 0 {
			rep.add(t)
		}
	}
	return nil
}

// sides returns the pair with checksums, and that without.
func (r checksumsRow) sides(o options, bin string) []costSide {
	if r.uncached {
		o.marsdArgs = []string{"--checksum-cache=0"}
		o.replicaArgs = o.marsdArgs
	}
	with, without := o, o
	with.checksums = true
	without.checksums = false
	return []costSide{{with, bin}, {without, bin}}
}

func (r checksumsRow) rateLine(rounds []costRound) []string {
	figure := clientRate
	if r.writes() {
		figure = settledRate
	}
	with, without := seriesOf(rounds, figure)
	return lineWithGoal(r.name+", "+string(figure), with, without, r.goal)
}

func (r checksumsRow) addedIOLines(rounds []costRound) (lines [][]string) {
	for _, figure := range []costFigure{readCalls, writeCalls, readBytes, writtenBytes} {
		if _, isMeasured := rounds[0].ours[figure]; !isMeasured {
			continue
		}
		with, without := seriesOf(rounds, figure)
		lines = append(lines, []string{r.name, string(figure), fmt.Sprintf("%.2f", median(with)), fmt.Sprintf("%.2f", median(without)),
			fmt.Sprintf("%+.2f", median(with)-median(without))})
	}
	return lines
}

// seriesOf returns one figure of all rounds, for both sides.
func seriesOf(rounds []costRound, f costFigure) (ours, base []float64) {
	ours = lists.Map(rounds, func(r costRound) float64 { return r.ours[f] })
	base = lists.Map(rounds, func(r costRound) float64 { return r.base[f] })
	return ours, base
}

// lineWithGoal is comparedRow with a verdict on the median of the ratios.
func lineWithGoal(what string, with, without []float64, goal float64) []string {
	ratios := make([]float64, len(with))
	for i := range with {
		ratios[i] = with[i] / without[i]
	}
	return comparedRow(what, with, without, targetText(goal, false)+", "+verdict(median(ratios), goal, false))
}

// withChecksums is marsd with a replica on tmpfs, whatever -checksums says.
func withChecksums(bin string, on bool) starter {
	st := withReplica(bin, true)
	start := st.start
	st.start = func(ctx context.Context, o options, dir string) (*server, error) {
		o.checksums = on
		return start(ctx, o, dir)
	}
	return st
}

func onOrOff(on bool) string {
	if on {
		return "on"
	}
	return "off"
}

// knowsChecksums reports whether the programs of the node are of a version with block checksums.
func (n *marsNode) knowsChecksums(ctx context.Context) bool {
	_, err := n.adm(ctx, "help", "set-checksums")
	return err == nil
}

// setArgs gives marsd further arguments. It also lifts the limit for the computation of checksums, which precedes each
// measurement.
func (n *marsNode) setArgs(ctx context.Context, args []string) {
	n.Args = args
	if n.knowsChecksums(ctx) {
		n.Args = append([]string{"--verify-rate=0"}, args...)
	}
}

// prepareChecksums returns when the consistent disk of r0 has all checksums, or none, and no scrub is scheduled. So
// nothing reads that disk during a measurement. It leaves a version without checksums alone.
func (n *marsNode) prepareChecksums(ctx context.Context, on bool) error {
	if !n.knowsChecksums(ctx) {
		return nil
	}
	if err := n.admAll(ctx, []string{"set-verify-interval", "r0", "0"}, []string{"set-checksums", "r0", onOrOff(on)}); err != nil {
		return err
	}
	path, complete := schema.ChecksumsCovered.Of("r0", n.Name).To(schema.ChecksumCoverage{Percent: 100})
	index := n.Root() + "/" + schema.ChecksumIndexFile.Of("r0", n.Name).Path
	return n.proc.Await(time.Hour, "the checksums of "+n.Name+" are "+onOrOff(on), func() bool {
		if on {
			return n.Link(path) == complete
		}
		_, err := os.Lstat(index)
		return err != nil
	})
}
