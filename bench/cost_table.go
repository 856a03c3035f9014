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

	// The I/O of the primary for each request of the client, until both disks have everything.
	readCalls    costFigure = "read calls"
	writeCalls   costFigure = "write calls"
	readBytes    costFigure = "bytes read from storage"
	writtenBytes costFigure = "bytes written to storage"
)

// isCost reports whether less is better.
func (f costFigure) isCost() bool { return f != clientRate && f != settledRate }

// costSample has the results of one run. A load without writes lacks those that concern the replica.
type costSample map[costFigure]float64

// costRound has two runs that have followed each other. base is nil if no other version is measured.
type costRound struct{ ours, base costSample }

// table has a line for each figure that was measured.
func (r costRow) table(o options, rounds []costRound) *table {
	t := &table{Title: fmt.Sprintf("%s, with a replica: %d rounds of up to %v on %d MiB", r.name, len(rounds), o.costTime, o.costSize>>20),
		Head: []string{"figure", "marsd"}}
	hasBase := o.costBase != noCostBase
	if hasBase {
		t.Head = append(t.Head, o.costBase, "ratio", "goal")
	}
	for _, f := range []costFigure{clientRate, settledRate, primaryTime, secondaryTime, p99Request, longestRequest} {
		if _, measured := rounds[0].ours[f]; !measured {
			continue
		}
		var ours []float64
		for _, round := range rounds {
			ours = append(ours, round.ours[f])
		}
		cells := []string{string(f), medianCell(ours)}
		if hasBase {
			cells = append(cells, r.comparison(o, f, rounds)...)
		}
		t.Rows = append(t.Rows, cells)
	}
	return t
}

// comparison returns the cells for the median of the other version, the ratios within the rounds, and the goal.
func (r costRow) comparison(o options, f costFigure, rounds []costRound) []string {
	var base, ratios []float64
	for _, round := range rounds {
		base = append(base, round.base[f])
		ratios = append(ratios, round.ours[f]/round.base[f])
	}
	goal := "-"
	if target, ok := r.goals[f]; ok && o.costBase == costRelease {
		goal = targetText(target, f.isCost()) + ", " + verdict(median(ratios), target, f.isCost())
	}
	return []string{figures(2, median(base)), medianCell(ratios), goal}
}
