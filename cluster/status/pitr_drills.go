package status

import (
	"cmp"
	"strings"

	"mars/cluster/model/desired"
	"mars/cluster/model/drill"
	"mars/cluster/model/setting"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// findFailedDrill reports a failed scheduled drill. Only a secondary with a schedule can repeat it, and so clear the
// warning. The failure of another member stays in its report.
func findFailedDrill(x *finder, host, failure string) {
	if drill.ScheduleOf(x.Tree, x.Res).Every == 0 || drill.IsProduction(x.Tree, x.Res, host) {
		return
	}
	x.Add(condDrillFailed, schema.Drilled.Of(x.Res, host).Path, "member", host, "cause", failure,
		"file", drill.OutputFile(x.Root, x.Res, host))
}

// findOverdueDrill reports a schedule of drills that gives no results.
func findOverdueDrill(x *finder) {
	plan, scheduled := drill.Read(x.Tree, x.Res, x)
	if !scheduled || !plan.IsOverdue() {
		return
	}
	isSecondary := func(host string) bool { return !drill.IsProduction(x.Tree, x.Res, host) }
	secondaries := strings.Join(lists.Filter(x.Members, isSecondary), ", ")
	x.Add(condDrillOverdue, schema.Drills.Of(x.Res).Path, "interval", input.FormatSpan(plan.Every),
		"cause", plan.WhyLate(x.Member), "on", cmp.Or(plan.Choose(x.Member), secondaries))
}

// drills judges whether the scheduled drills run in time, and pass.
func (j judge) drills(*desired.Key) setting.Judgment {
	return j.unless(condDrillFailed, condDrillOverdue)
}
