package web

import (
	"mars/cluster/status"
	"mars/internal/format/wording"
)

// The metrics of a forecast. They exist on the primary, for each member that does not keep up.
var (
	backlogWritten = gauge("backlog_write_bytes_per_second", "Rate at which this primary writes its log while a member lags.", "resource", "replica")
	backlogCarried = gauge("backlog_line_bytes_per_second", "Network throughput of the log to a member that lags, before compression.", "resource", "replica")
	backlogGrowth  = gauge("backlog_growth_bytes_per_second", "Growth of the backlog of a member; negative while it catches up.", "resource", "replica")
	backlogEnd     = gauge("backlog_catch_up_seconds", "Time until a member has caught up; missing if it does not.", "resource", "replica")
	backlogFull    = gauge("backlog_space_full_seconds", "Time until growing backlogs fill the space for logs.", "resource", "replica")
)

func (o out) forecasts(r *status.Report) {
	for _, f := range r.Forecasts {
		if f.Primary != r.Host {
			continue
		}
		o.put(backlogWritten, float64(f.WriteRate), r.Resource, f.Host)
		o.put(backlogCarried, float64(f.LineRate), r.Resource, f.Host)
		o.put(backlogGrowth, float64(f.Growth), r.Resource, f.Host)
		putIfKnown(o, backlogEnd, f.CatchUp, r.Resource, f.Host)
		putIfKnown(o, backlogFull, f.Full, r.Resource, f.Host)
	}
}

// forecastTable lists the members that do not keep up.
func forecastTable(sum *status.Summary) *table {
	t := newTable("Backlogs", "Resource", "Replica", "Backlog", "Written", "Network throughput", "Forecast")
	for _, r := range sum.Resources {
		for _, f := range r.Forecasts {
			outcome := cell{Text: "does not catch up", Hint: f.Text}
			if f.CatchUp != nil {
				outcome.Text = "caught up in " + wording.AgeText(*f.CatchUp)
			} else if f.Full != nil {
				outcome.Note = "the space for logs on " + f.Primary + " is full in " + wording.AgeText(*f.Full)
			}
			line := plain(wording.SizeText(f.LineRate) + "/s")
			if f.Bottleneck == "replay" {
				line.Note = "replay takes " + wording.SizeText(f.ReplayRate) + "/s"
			} else if f.LimitedBy != "" {
				line.Note = "limited by " + f.LimitedBy + " on " + f.Primary
			}
			t.add(rowOf(r.Resource, busy), nodeCell(sum, f.Host), plain(wording.SizeText(f.RestBytes)),
				plain(wording.SizeText(f.WriteRate)+"/s"), line, outcome)
		}
	}
	return t
}
