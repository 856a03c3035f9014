package web

import (
	"fmt"
	"strings"
	"time"

	"mars/cluster/status/trend"
	"mars/internal/format/wording"
)

// chart is a curve of the last hour, or of the last ten minutes.
type chart struct {
	Title string
	Most  string
	From  string
	Until string
	Width int
	Line  string // path in a box of Width by chartHeight
	Area  string
}

const (
	chartSteps  = 60
	fewestSteps = 12 // shortest chart, right after the start of a node
	chartHeight = 40
)

// newCharts draws the writes to resources, and the largest lag of a replica. It shows the last hour, or the last ten
// minutes while less than that is recorded.
func newCharts(t *trend.Trend, resources []string, until time.Time) []chart {
	for _, step := range []time.Duration{time.Minute, trend.Step} {
		writes, lag := curves(t, resources, until, step)
		if step == time.Minute && knownSteps(writes) < chartSteps/6 {
			continue
		}
		if knownSteps(writes) < 2 {
			break
		}
		for len(writes) > fewestSteps && writes[0] < 0 {
			writes, lag = writes[1:], lag[1:]
		}
		from := until.Add(-time.Duration(len(writes)) * step)
		return []chart{
			newChart("Application writes", writes, from, until, 1<<20, func(v float64) string {
				return wording.SizeText(int64(v)) + "/s"
			}),
			newChart("Largest lag", lag, from, until, 1, spanText),
		}
	}
	return nil
}

// curves returns the sum of writes and the largest lag of each step; -1: unknown.
func curves(t *trend.Trend, resources []string, until time.Time, step time.Duration) (writes, lag []float64) {
	writes, lag = make([]float64, chartSteps), make([]float64, chartSteps)
	for i := range writes {
		writes[i], lag[i] = -1, -1
	}
	for _, res := range resources {
		for _, host := range t.Hosts(res) {
			for i, s := range t.Curve(trend.Series{Resource: res, Host: host}, until, step, chartSteps) {
				if s.Known {
					writes[i] = max(writes[i], 0) + float64(s.Write)
					if s.SyncLeft == 0 { // a syncing member is no replica yet
						lag[i] = max(lag[i], s.Lag)
					}
				}
			}
		}
	}
	return writes, lag
}

func knownSteps(curve []float64) int {
	n := 0
	for _, v := range curve {
		if v >= 0 {
			n++
		}
	}
	return n
}

// newChart draws a curve. least is the smallest value that fills the height.
func newChart(title string, curve []float64, from, until time.Time, least float64, text func(float64) string) chart {
	most := 0.0
	for _, v := range curve {
		most = max(most, v)
	}
	var line, area strings.Builder
	start := -1
	for i := 0; i <= len(curve); i++ {
		if i == len(curve) || curve[i] < 0 {
			if start >= 0 {
				fmt.Fprintf(&area, "V%d H%d Z", chartHeight, start)
			}
			start = -1
			continue
		}
		y := chartHeight - curve[i]/max(most, least)*(chartHeight-2)
		if start < 0 {
			start = i
			fmt.Fprintf(&line, "M%d %.1f", i, y)
			fmt.Fprintf(&area, "M%d %.1f", i, y)
			continue
		}
		fmt.Fprintf(&line, "L%d %.1f", i, y)
		fmt.Fprintf(&area, "L%d %.1f", i, y)
	}
	highest := "none"
	if most > 0 {
		highest = "up to " + text(most)
	}
	return chart{Title: title, Most: highest, From: from.Format("15:04"), Until: until.Format("15:04"),
		Width: len(curve) - 1, Line: line.String(), Area: area.String()}
}

// spanText returns a duration with units, as the whole page shows it. A long one is rounded up.
func spanText(seconds float64) string {
	if seconds < time.Minute.Seconds() {
		return wording.SpanText(seconds)
	}
	return wording.SpanRoundedUp(seconds)
}
