package status

import (
	"fmt"
	"math"

	"mars/cluster/model/member"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// forecastConditions is the part of Conditions about the course of a backlog.
var forecastConditions table

// The conditions of forecastConditions.
var (
	condBacklogGrows = forecastConditions.add("backlog-grows", Info, "",
		"the backlog of {member} grows: {rates}", "{outcome}", "", "")
	condBacklogRemains = forecastConditions.add("backlog-remains", Info, "",
		"the backlog of {member} {course}: {rates}", "{outcome}", "", "")
)

// ForecastReport tells what becomes of the backlog of a member at the present rates. All amounts are bytes of log,
// before compression.
type ForecastReport struct {
	Host       string `json:"host"`
	Primary    string `json:"primary"`
	Bottleneck string `json:"bottleneck"` // fetch or replay
	RestBytes  int64  `json:"rest_bytes"` // the bytes that wait before the bottleneck
	WriteRate  int64  `json:"write_rate_bytes_per_second"`
	LineRate   int64  `json:"line_rate_bytes_per_second"`
	ReplayRate int64  `json:"replay_rate_bytes_per_second"`
	Growth     int64  `json:"growth_bytes_per_second"` // negative while the member catches up

	// LimitedBy is the command whose limit on the primary holds the logs back; empty if none does.
	LimitedBy string `json:"limited_by,omitempty"`

	CatchUp *float64 `json:"catch_up_seconds"`   // null: never
	Full    *float64 `json:"space_full_seconds"` // of the primary; null unless the backlog grows
	Text    string   `json:"text"`               // all of this in sentences, without the last full stop
}

// The values of ForecastReport.Bottleneck.
const (
	bottleneckFetch  = "fetch"
	bottleneckReplay = "replay"
)

// forecasts returns a forecast for each member that answers, and does not keep up with the primary. It promises no
// catch-up to a member whose replay has stopped.
func forecasts(c *Context, members []string) (list []ForecastReport) {
	primary := c.Designated()
	for _, m := range members {
		rates, measured := schema.Backlog.Of(c.Resource(), primary, m).Lookup(c.Tree)
		if !measured || c.Silent(m) || c.Silent(primary) {
			continue
		}
		if rates.Growth() < 0 && c.Member(m).HasAny(member.ReplayStopped, member.LogRefused, member.Outdated, member.Paused) {
			continue // the rates are those of the past, or of fetching alone
		}
		f := ForecastReport{Host: m, Primary: primary, Bottleneck: bottleneckFetch, RestBytes: rates.Rest,
			WriteRate: rates.Written, LineRate: rates.Fetched, ReplayRate: rates.Replayed, Growth: rates.Growth()}
		if rates.SlowReplay {
			f.Bottleneck = bottleneckReplay
		} else if rates.Fetched > 0 {
			f.LimitedBy = limitingCommand(c, primary, m, members)
		}
		if f.Growth < 0 {
			f.CatchUp = new(math.Ceil(float64(f.RestBytes) / float64(-f.Growth)))
		} else if rates.FullIn > 0 {
			f.Full = new(float64(rates.FullIn))
		}
		f.Text = fmt.Sprintf("the backlog of %s %s: %s. At these rates %s", m, f.course(), f.rates(), f.outcome())
		list = append(list, f)
	}
	return list
}

func (f ForecastReport) course() string {
	switch {
	case f.Growth > 0:
		return "grows"
	case f.Growth < 0:
		return "shrinks"
	}
	return "stays the same"
}

func (f ForecastReport) rates() string {
	text := fmt.Sprintf("%s writes %s/s, and the network carries %s/s", f.Primary, wording.SizeText(f.WriteRate), wording.SizeText(f.LineRate))
	if f.Bottleneck == bottleneckReplay {
		text += fmt.Sprintf(", while %s replays %s/s", f.Host, wording.SizeText(f.ReplayRate))
	}
	if f.LimitedBy != "" {
		text += fmt.Sprintf(", limited by %s on %s", f.LimitedBy, f.Primary)
	}
	return text
}

func (f ForecastReport) outcome() string {
	switch {
	case f.CatchUp != nil:
		return fmt.Sprintf("%s will have caught up in %s", f.Host, wording.RoughSpan(*f.CatchUp))
	case f.Full != nil:
		return fmt.Sprintf("%s will not catch up, and the space for logs on %s will be full in %s", f.Host, f.Primary, wording.RoughSpan(*f.Full))
	}
	return f.Host + " will not catch up"
}

// findForecasts notes the backlogs that grow, and on the primary also the others. One that a switch holds back has a
// condition of its own.
func findForecasts(x *finder, list []ForecastReport) {
	for _, f := range list {
		follows := x.is(schema.Attach, f.Host) && x.is(schema.Connect, f.Host) && x.is(schema.AllowReplay, f.Host)
		if !follows {
			continue
		}
		link := schema.Backlog.Of(x.Res, f.Primary, f.Host).Path
		values := []string{"member", f.Host, "course", f.course(), "rates", f.rates(), "outcome", "at these rates " + f.outcome()}
		if f.Growth > 0 {
			x.Add(condBacklogGrows, link, values...)
		} else if x.Host == f.Primary {
			x.Add(condBacklogRemains, link, values...)
		}
	}
}
