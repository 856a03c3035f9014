package main

import "fmt"

// costFigure names one result of a cost row.
type costFigure string

const (
	clientRate     costFigure = "MB/s"          // until a FLUSH after the load is answered
	settledRate    costFigure = "MB/s, settled" // until both disks have everything
	primaryTime    costFigure = "primary, CPU s/GB"
	secondaryTime  costFigure = "secondary, CPU s/GB"
	p99Request     costFigure = "p99, ms"
	longestRequest costFigure = "longest, ms"
)

// isCost reports whether less is better.
func (f costFigure) isCost() bool { return f != clientRate && f != settledRate }

// costSample has the results of one run. A load without writes lacks those that concern the replica.
type costSample map[costFigure]float64

// costRound has two runs that have followed each other.
type costRound struct{ ours, base costSample }

// table has the medians of both versions, and the ratios within the rounds.
func (r costRow) table(o options, rounds []costRound) *table {
	t := &table{Title: fmt.Sprintf("%s, with a replica: %d rounds of up to %v on %d MiB", r.name, len(rounds), o.costTime, o.costSize>>20),
		Head: []string{"figure", "marsd", o.costBase, "ratio", "goal"}}
	for _, f := range []costFigure{clientRate, settledRate, primaryTime, secondaryTime, p99Request, longestRequest} {
		if _, measured := rounds[0].ours[f]; !measured {
			continue
		}
		var ours, base, ratios []float64
		for _, round := range rounds {
			ours = append(ours, round.ours[f])
			base = append(base, round.base[f])
			ratios = append(ratios, round.ours[f]/round.base[f])
		}
		goal := "-"
		if target, ok := r.goals[f]; ok && o.costBase == costRelease {
			goal = targetText(target, f.isCost()) + ", " + verdict(median(ratios), target, f.isCost())
		}
		t.Rows = append(t.Rows, []string{string(f), figures(2, median(ours)), figures(2, median(base)), ratioCell(ratios), goal})
	}
	return t
}
