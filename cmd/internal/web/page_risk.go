package web

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"mars/cluster/status"
	"mars/cluster/status/trend"
	"mars/internal/format/wording"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/linux"
	"mars/internal/sys/lists"
)

// riskChart is the curve of the data at risk of one resource against its target.
type riskChart struct {
	trend.RPOChart
	Title, Detail string
	Label         string // of the target
	From, Until   string
}

// The longer chart has riskSteps steps of riskSpan. It is left out while it would show no more than the last hour.
const (
	riskSpan  = 24 * time.Hour
	riskSteps = 96
)

// MeasurementFilter selects the events that PageSource.Measurements has to return from now on.
func MeasurementFilter(now time.Time) eventlog.Filter {
	return eventlog.Filter{Kinds: []eventlog.Kind{eventlog.Measurement}, Since: now.Add(-riskSpan)}
}

// riskTail keeps the measurements of the event log that the chart needs.
type riskTail struct {
	next    func() ([]eventlog.Event, error)
	events  []eventlog.Event
	history *trend.RPOHistory
}

func (t *riskTail) read() (_ *trend.RPOHistory, err error) {
	var fresh []eventlog.Event
	if t.next != nil {
		fresh, err = t.next()
	}
	if len(fresh) > 0 || t.history == nil {
		now := time.Now()
		t.events = lists.Filter(append(t.events, fresh...), func(e eventlog.Event) bool { return now.Sub(e.ClusterTime()) <= riskSpan })
		t.history = trend.NewRPOHistory(t.events, now)
	}
	return t.history, err
}

// riskCurve is the data at risk of one resource.
type riskCurve struct {
	resource    string
	steps       []trend.RPOStep
	target      time.Duration
	from, until time.Time
}

// riskCharts draws the last hour as this node has seen it, and the last day as the primaries have recorded it. The latter
// also covers resources without a copy here. Of several resources each chart shows the worst.
func (p *page) riskCharts(ctx context.Context, sum *status.Summary, now time.Time) (charts []riskChart) {
	history, err := p.history.get(ctx)
	var hour, day []riskCurve
	for _, r := range sum.Resources {
		recent := p.lastHour(r.Resource, now)
		if recent.steps != nil {
			hour = append(hour, recent)
		}
		if err != nil {
			continue
		}
		period := history.Period(r.Resource, r.ServingPrimary(), now.Add(-riskSpan), now)
		targets := period.Figures().Targets
		isCovered := recent.steps != nil && period.From.After(recent.from.Add(-time.Minute))
		if len(targets) > 0 && !isCovered {
			day = append(day, riskCurve{r.Resource, period.Steps(riskSteps), targets[len(targets)-1], period.From, period.Until})
		}
	}
	if len(hour) > 0 {
		charts = append(charts, newRiskChart("Data at risk, last hour", hour, now))
	}
	if len(day) > 0 {
		charts = append(charts, newRiskChart("Data at risk, last day", day, now))
	}
	return charts
}

// lastHour returns a curve without steps if this node has no samples.
func (p *page) lastHour(resource string, now time.Time) riskCurve {
	c := riskCurve{resource: resource, until: now}
	if p.src.Risk == nil {
		return c
	}
	steps, target := p.src.Risk.Steps(resource, linux.Uptime())
	if first := slices.IndexFunc(steps, func(s trend.RPOStep) bool { return s.Known }); first >= 0 {
		clear(steps[:first]) // what comes before the first sample is no gap
		c.steps = steps[min(first, len(steps)-fewestSteps):]
		c.target = target
		c.from = now.Add(-time.Duration(len(c.steps)) * trend.RecentStep)
	}
	return c
}

// badness returns the share of the steps that have missed the target, and the peak as a multiple of the target.
func (c riskCurve) badness() (missed, peak float64) {
	for _, s := range c.steps {
		if s.Outside {
			missed += 1 / float64(len(c.steps))
		}
		peak = max(peak, s.Peak.Seconds()/max(1, c.target.Seconds()))
	}
	return missed, peak
}

// missesNow reports whether the newest known step has missed the target.
func (c riskCurve) missesNow() bool {
	for _, s := range slices.Backward(c.steps) {
		if s.Known || s.Outside {
			return s.Outside
		}
	}
	return false
}

// newRiskChart draws the worst of the curves. A present miss is worse than any earlier one.
func newRiskChart(title string, curves []riskCurve, now time.Time) riskChart {
	candidates := lists.Filter(curves, riskCurve.missesNow)
	if len(candidates) == 0 {
		candidates = curves
	}
	c := slices.MaxFunc(candidates, func(a, b riskCurve) int {
		missedA, peakA := a.badness()
		missedB, peakB := b.badness()
		return cmp.Or(cmp.Compare(missedA, missedB), cmp.Compare(peakA, peakB))
	})
	chart := riskChart{RPOChart: trend.NewRPOChart(c.steps, c.target), Title: title, Detail: "none",
		Label: "RPO target: no flushed write", From: c.from.Local().Format("15:04"), Until: c.until.Local().Format("15:04")}
	if now.Sub(c.from) > 12*time.Hour {
		chart.From = c.from.Local().Format("Jan 2, 15:04")
	}
	if c.target > 0 {
		chart.Label = "RPO target: " + wording.AgeText(c.target.Seconds())
	}
	if chart.Peak > 0 {
		chart.Detail = "up to " + wording.AgeText(math.Ceil(chart.Peak.Seconds()))
	} else if chart.Outside != "" {
		chart.Detail = "at times without a reachable copy"
	} else if chart.Unknown != "" {
		chart.Detail = "none known"
	}
	chart.Detail = status.Printable(c.resource) + ": " + chart.Detail
	if len(curves) > 1 {
		chart.Detail += "; the worst of " + plural(len(curves), "resource")
	}
	return chart
}
