package status

import (
	"slices"
	"time"

	"mars/cluster/model/drill"
)

// DrillsReport describes the schedule of drills. Their results are in Report.Rehearsals.
type DrillsReport struct {
	Interval float64 `json:"interval_seconds"`
	Check    string  `json:"check,omitempty"` // the drill program
	DueIn    float64 `json:"due_in_seconds"`  // negative once the next drill is due
	Overdue  bool    `json:"overdue"`
	Running  string  `json:"running,omitempty"` // the member that runs one now
}

// drills returns nil for a resource without a schedule.
func (c *Context) drills(members []string) *DrillsReport {
	plan, scheduled := drill.Read(c.Tree, c.Resource(), c)
	if !scheduled {
		return nil
	}
	r := &DrillsReport{
		Interval: plan.Every.Seconds(), Check: plan.Check, DueIn: plan.DueIn().Round(time.Second).Seconds(), Overdue: plan.IsOverdue(),
	}
	if i := slices.IndexFunc(members, plan.Runs); i >= 0 {
		r.Running = members[i]
	}
	return r
}
