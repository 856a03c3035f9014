package main

import (
	"context"
	"fmt"
	"os"

	"mars/internal/sys/lists"
	"mars/internal/testkit/realnode"
)

// costRelease is the version to which the goals of the cost rows refer.
const costRelease = "f9df46d"

// noCostBase is the value of -cost-base with which the cost rows measure no baseline version.
const noCostBase = "none"

// costRow is a load under which a primary and its replica are compared with those of another version.
type costRow struct {
	load
	cold  bool                   // reads miss the page cache
	tmpfs bool                   // disks and logs are in memory
	goals map[costFigure]float64 // as multiples of the figures of costRelease
}

// costSide describes one of the pairs of nodes that take turns.
type costSide struct {
	o   options
	bin string
}

func costRows() []costRow {
	type goals = map[costFigure]float64
	const primary, secondary, third = 0.7, 0.45, 0.33
	return []costRow{
		{load: load{name: "cost-write", block: 1 << 20, seq: true, depth: 8, conns: 1},
			goals: goals{primaryTime: primary, secondaryTime: secondary, p99Request: third, longestRequest: 1}},
		{load: load{name: "cost-read", block: 1 << 20, reads: 100, seq: true, depth: 8, conns: 1},
			goals: goals{clientRate: 1.6, longestRequest: 1}},
		{load: load{name: "cost-mixed", block: 16 << 10, reads: 50, depth: 16, conns: 1},
			goals: goals{primaryTime: primary, secondaryTime: secondary, clientRate: 1.4, longestRequest: 1}},
		{load: load{name: "cost-small", block: 4 << 10, depth: 32, conns: 1},
			goals: goals{primaryTime: primary, secondaryTime: secondary, settledRate: 1.5, longestRequest: third}},
		{load: load{name: "cost-flush", block: 4 << 10, flush: 1, depth: 1, conns: 1},
			goals: goals{clientRate: 1.2, longestRequest: 1}},
		{load: load{name: "cost-cold", block: 4 << 10, reads: 100, depth: 32, conns: 1}, cold: true,
			goals: goals{clientRate: 1.25, longestRequest: 1}},
		{load: load{name: "cost-tmpfs", block: 1 << 20, seq: true, depth: 8, conns: 1}, tmpfs: true,
			goals: goals{clientRate: 1.6, longestRequest: 1}},
	}
}

func (r costRow) writes() bool { return r.reads < 100 }

// costTables measures the selected cost rows, each with new nodes.
func costTables(ctx context.Context, o options, bin string, rep *report) error {
	rows := lists.Filter(costRows(), func(r costRow) bool { return o.rows.MatchString(r.name) })
	if len(rows) == 0 {
		return nil
	}
	programs := []string{bin}
	if o.costBase != noCostBase {
		base, err := otherPrograms(o, "cost", o.costBase)
		if err != nil || base == "" {
			return err
		}
		programs = append(programs, base)
	}
	o.size = o.costSize
	o.runtime = o.costTime
	for _, row := range rows {
		own := o
		if row.tmpfs {
			own.dir = o.tmpfs
			if err := checkTmpfs(own.dir, (4+2*tmpfsLogFactor)*o.size); err != nil { // four disks, and the logs of one pair
				fmt.Printf("\nNo row %s: %v; see -cost-size\n", row.name, err)
				continue
			}
		}
		sides := lists.Map(programs, func(bin string) costSide { return costSide{own, bin} })
		rounds, err := row.measureRounds(ctx, own, sides)
		if err != nil {
			return fmt.Errorf("%s: %w", row.name, err)
		}
		rep.add(row.table(o, rounds))
	}
	return nil
}

// otherPrograms returns the directory with the programs of the version that a kind of rows compares with. If version is
// neither a directory nor a commit, it says so and returns "".
func otherPrograms(o options, rows, version string) (string, error) {
	if info, err := os.Stat(version); err == nil && info.IsDir() {
		return version, nil
	}
	commit, ok := realnode.FindCommit(".", version)
	if !ok {
		fmt.Printf("\nNo %s rows: -%[1]s-base %s is neither a directory nor a commit of this clone\n", rows, version)
		return "", nil
	}
	return realnode.BuildCommit(".", commit, o.dir)
}

// measureRounds measures all rounds of the row. Cold reads get new nodes in each round, because marsd remembers the
// places that were read, and does not take them for cold again.
func (r costRow) measureRounds(ctx context.Context, o options, sides []costSide) ([]costRound, error) {
	if !r.cold {
		return r.alternate(ctx, sides, 0, o.costRounds)
	}
	var rounds []costRound
	for round := range o.costRounds {
		measured, err := r.alternate(ctx, sides, round, round+1)
		if err != nil {
			return nil, err
		}
		rounds = append(rounds, measured...)
	}
	return rounds, nil
}

// alternate starts a pair of nodes for each side, ours first, and lets the pairs take turns from round
// first to the one before end.
func (r costRow) alternate(ctx context.Context, sides []costSide, first, end int) ([]costRound, error) {
	var pairs []*costPair
	for i, side := range sides {
		if i > 0 {
			side.o.profile = "" // another version is built without profiles
		}
		pair, err := startCostPair(ctx, side.o, side.bin)
		if err != nil {
			return nil, err
		}
		defer pair.close()
		pairs = append(pairs, pair)
	}

	var rounds []costRound
	for round := first; round < end; round++ {
		var samples [2]costSample
		for turn := range pairs {
			i := (round + turn) % len(pairs) // the first version changes with each round
			sample, err := pairs[i].measure(ctx, r)
			if err != nil {
				return nil, err
			}
			samples[i] = sample
		}
		rounds = append(rounds, costRound{ours: samples[0], base: samples[1]})
	}
	return rounds, pairs[0].compareDisks(ctx)
}
