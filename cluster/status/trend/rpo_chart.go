package trend

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// chartHeight is the height of the box of a Chart.
const chartHeight = 100

// RPOChart has the SVG paths of a curve of the data at risk, in a box of Width by chartHeight. Its scale is logarithmic, so
// that seconds stay visible below a target of minutes.
type RPOChart struct {
	Width       int
	Peak        time.Duration
	Line        string
	Area        string  // below the line
	Outside     string  // bands behind the steps that have missed the target
	Unknown     string  // bands behind the steps with a gap
	Unprotected string  // bands behind the steps before the first complete copy
	Target      float64 // the y of the target
}

// NewRPOChart draws steps against a target.
func NewRPOChart(steps []RPOStep, target time.Duration) RPOChart {
	c := RPOChart{Width: len(steps)}
	for _, s := range steps {
		c.Peak = max(c.Peak, s.Peak)
	}
	const margin = 18 // above the highest value, for the label of the target
	top := math.Log1p(max(c.Peak, target, time.Second).Seconds())
	y := func(d time.Duration) float64 {
		return math.Round(10*(chartHeight-math.Log1p(d.Seconds())/top*(chartHeight-margin))) / 10
	}
	c.Target = y(target)
	eachRun(steps, func(s RPOStep) bool { return s.Known }, func(from, to int) {
		var line strings.Builder
		level := y(steps[from].Peak)
		fmt.Fprintf(&line, "M%d %g", from, level)
		for i := from + 1; i < to; i++ {
			if next := y(steps[i].Peak); next != level {
				fmt.Fprintf(&line, "H%dV%g", i, next)
				level = next
			}
		}
		fmt.Fprintf(&line, "H%d", to)
		c.Line += line.String()
		c.Area += fmt.Sprintf("%sV%dH%dZ", &line, chartHeight, from)
	})
	c.Outside = bands(steps, func(s RPOStep) bool { return s.Outside })
	c.Unknown = bands(steps, func(s RPOStep) bool { return s.Gap && !s.Outside })
	c.Unprotected = bands(steps, func(s RPOStep) bool { return s.Unprotected && !s.Gap && !s.Outside })
	return c
}

func bands(steps []RPOStep, has func(RPOStep) bool) string {
	var b strings.Builder
	eachRun(steps, has, func(from, to int) { fmt.Fprintf(&b, "M%d 0H%dV%dH%dZ", from, to, chartHeight, from) })
	return b.String()
}

// eachRun calls visit for each run of steps with a property. to is the index after the run.
func eachRun(steps []RPOStep, has func(RPOStep) bool, visit func(from, to int)) {
	from := 0
	for i := 0; i <= len(steps); i++ {
		if i < len(steps) && has(steps[i]) {
			continue
		}
		if from < i {
			visit(from, i)
		}
		from = i + 1
	}
}
