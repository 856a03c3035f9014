package main

import (
	"fmt"
	"slices"
	"strings"
)

// table has all figures of a place.
func (p *place) table(o options) *table {
	t := &table{Title: fmt.Sprintf("Sustained loads on %s: %v on %d MiB", p.name, o.runtime, o.size>>20),
		Head: []string{"load", "MB/s: marsd, bare, nbdkit", "CPU s/GB: marsd, bare, nbdkit", "page cache MiB: marsd, bare, nbdkit",
			"with a replica, MB/s: marsd, bare", "CPU s/GB of the primary: marsd, bare"}}
	for i, l := range sustainedLoads() {
		c := p.results[i]
		t.Rows = append(t.Rows, []string{l.name,
			figures(0, c.mars.alone.rate, c.bare.alone.rate, c.nbdkit.rate),
			figures(1, c.mars.alone.cpu, c.bare.alone.cpu, c.nbdkit.cpu),
			figures(0, c.mars.alone.cacheMiB, c.bare.alone.cacheMiB, c.nbdkit.cacheMiB),
			figures(0, c.mars.replicated.rate, c.bare.replicated.rate),
			figures(1, c.mars.replicated.cpu, c.bare.replicated.cpu)})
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
	of       func(s contender, c comparison) float64
}

// goal is the value that a measure of marsd should reach under a load.
type goal struct {
	load        int
	measure     measure
	value       float64
	disk, tmpfs bool // where it applies
}

func sustainedGoals() []goal {
	ofNbdkit := measure{"MB/s, of nbdkit", 2, false, func(s contender, c comparison) float64 { return s.alone.rate / c.nbdkit.rate }}
	ofBare := measure{"MB/s, of bare", 2, false, func(s contender, c comparison) float64 { return s.alone.rate / c.bare.alone.rate }}
	cpu := measure{"CPU s/GB", 2, true, func(s contender, _ comparison) float64 { return s.alone.cpu }}
	cache := measure{"page cache MiB", 0, true, func(s contender, _ comparison) float64 { return s.alone.cacheMiB }}
	primary := measure{"CPU with a replica, of alone", 2, true, func(s contender, _ comparison) float64 {
		return s.replicated.cpu / s.alone.cpu
	}}
	return []goal{
		{largeWrites, ofNbdkit, 0.5, false, true},
		{largeWrites, ofBare, 0.9, true, false},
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

// result says whether marsd reaches the goal, and if not, whether the bare server shows a limit that prevents it.
func (g goal) result(mars, bare float64) string {
	reaches := func(v, target float64) bool { return v == target || v < target == g.measure.cost }
	switch {
	case mars == 0:
		return "not measured"
	case reaches(mars, g.value):
		return "met"
	case reaches(bare, g.value):
		return "**missed**"
	case reaches(bare, mars):
		return "missed, beyond the bare limit"
	}
	return "missed, and bare is worse"
}

// goalTable compares marsd and the bare server with each goal.
func goalTable(places []*place) *table {
	t := &table{Title: "Goals of sustained loads", Head: []string{"load", "on", "figure", "goal", "marsd", "bare limit", "result"}}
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
			c := p.results[g.load]
			bound := "at least"
			if m.cost {
				bound = "at most"
			}
			mars, bare := m.of(c.mars, c), m.of(c.bare, c)
			t.Rows = append(t.Rows, []string{sustainedLoads()[g.load].name, p.name, m.name, fmt.Sprint(bound, " ", g.value),
				figures(m.decimals, mars), figures(m.decimals, bare), g.result(mars, bare)})
		}
	}
	return t
}
