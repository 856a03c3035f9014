package main

import (
	"fmt"
	"slices"
	"strings"
)

// table has all figures of a place.
func (p *place) table(o options) *table {
	t := &table{Title: fmt.Sprintf("Sustained loads on %s: %v on %d MiB", p.name, o.runtime, o.size>>20),
		Head: []string{"load", "MB/s: marsd, nbdkit", "CPU s/GB: marsd, nbdkit", "page cache MiB: marsd, nbdkit",
			"with a replica, MB/s", "CPU s/GB of the primary"}}
	for i, l := range sustainedLoads() {
		c := p.results[i]
		t.Rows = append(t.Rows, []string{l.name,
			figures(0, c.alone.rate, c.nbdkit.rate),
			figures(1, c.alone.cpu, c.nbdkit.cpu),
			figures(0, c.alone.cacheMiB, c.nbdkit.cacheMiB),
			figures(0, c.replicated.rate),
			figures(1, c.replicated.cpu)})
	}
	return t
}

// figures lists values with so many decimals. 0 stands for a value that was not measured.
func figures(decimals int, values ...float64) string {
	list := slices.Repeat([]string{"-"}, len(values))
	for i, v := range values {
		if v != 0 {
			list[i] = fmt.Sprintf("%.*f", decimals, v)
		}
	}
	return strings.Join(list, ", ")
}

// measure is a figure for which there are goals.
type measure struct {
	name     string
	decimals int
	cost     bool // less is better
	of       func(c comparison) float64
}

// goal is the value that a measure of marsd should reach under a load.
type goal struct {
	load        int
	measure     measure
	value       float64
	disk, tmpfs bool // where it applies
}

func sustainedGoals() []goal {
	ofNbdkit := measure{"MB/s, of nbdkit", 2, false, func(c comparison) float64 { return c.alone.rate / c.nbdkit.rate }}
	cpu := measure{"CPU s/GB", 2, true, func(c comparison) float64 { return c.alone.cpu }}
	cache := measure{"page cache MiB", 0, true, func(c comparison) float64 { return c.alone.cacheMiB }}
	primary := measure{"CPU with a replica, of alone", 2, true, func(c comparison) float64 {
		return c.replicated.cpu / c.alone.cpu
	}}
	return []goal{
		{largeWrites, ofNbdkit, 0.5, false, true},
		{largeWrites, cpu, 1.3, true, false},
		{largeWrites, cache, 512, true, false},
		{largeWrites, primary, 1.25, true, true},
		{mixed, ofNbdkit, 0.7, true, true},
		{largeReads, ofNbdkit, 1, true, false},
		{smallWrites, ofNbdkit, 1.6, true, false},
		{smallWrites, cache, 512, true, false},
		{smallWrites, primary, 1.25, true, true},
	}
}

// result says whether a value reaches the goal.
func (g goal) result(value float64) string { return verdict(value, g.value, g.measure.cost) }

// verdict says whether a value reaches a target, which is an upper limit for a cost, and otherwise a lower one.
func verdict(value, target float64, isCost bool) string {
	switch {
	case value == 0:
		return "not measured"
	case isCost && value <= target, !isCost && value >= target:
		return "met"
	}
	return "**missed**"
}

// targetText names the target of verdict.
func targetText(target float64, isCost bool) string {
	if isCost {
		return fmt.Sprint("at most ", target)
	}
	return fmt.Sprint("at least ", target)
}

// goalTable compares marsd with each goal.
func goalTable(places []*place) *table {
	t := &table{Title: "Goals of sustained loads", Head: []string{"load", "on", "figure", "goal", "marsd", "result"}}
	for _, g := range sustainedGoals() {
		for _, p := range places {
			applies := g.disk
			if p.tmpfs {
				applies = g.tmpfs
			}
			if p.results == nil || !applies {
				continue
			}
			m := g.measure
			value := m.of(p.results[g.load])
			t.Rows = append(t.Rows, []string{sustainedLoads()[g.load].name, p.name, m.name, targetText(g.value, m.cost),
				figures(m.decimals, value), g.result(value)})
		}
	}
	return t
}
