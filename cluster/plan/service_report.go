package plan

import (
	"strings"

	"mars/cluster/model/service"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// beginReport reads the last report, and fills the fields of the next one that do not depend on the role of this node.
func (p *servicePlanner) beginReport() {
	p.last = schema.Service.Of(p.Res, p.Facts.Node).Get(p.Tree)
	p.report = schema.ServiceReport{
		Wish:        service.Wanted(p.Tree, p.Res).Digest(),
		Designation: schema.Primary.Of(p.Res).Read(p.Tree).Stamp,
		Unfit:       shortened(p.whyUnfit()),
	}
	p.report.Check = p.Spec.Check.Name
	p.report.CheckObstacle = shortened(p.CheckObstacle)
	p.report.Fault = shortened(p.fault())
	p.report.NotReady = p.Health.NotReady
	p.report.Settles = p.Health.NetworkSettles
	p.report.Full = shortened(p.Health.Full)
	p.report.AllowsNone = p.allowsNone()
	if p.last.Wish == p.report.Wish {
		p.report.Failure = p.last.Failure
	}
}

func (p *servicePlanner) whyUnfit() string {
	if len(p.Obstacles) == 0 && !p.isPrepared() && p.Failure.Step == StepPrepare {
		return p.Failure.Text
	}
	return strings.Join(lists.Map(p.Obstacles, func(o service.Obstacle) string { return o.Text }), "; ")
}

func (p *servicePlanner) setState(state schema.ServiceState, cause string) {
	p.report.State = state
	p.report.Problem = shortened(cause)
	if state == schema.ServiceRunning {
		p.report.Failure = ""
	}
}

// publish adds the report if it has changed. The round that begins a step has reported that step, and the next report
// waits for fresh facts.
func (p *servicePlanner) publish() {
	if !p.Fresh {
		return
	}
	hasService := p.report.Wish != "" || p.Template != "" || p.report.Active
	if !hasService || !p.Self.Member {
		p.report = schema.ServiceReport{}
	}
	p.report = fitted(p.report)
	if p.report != p.last {
		p.Emit(ReportService{V: p.report})
	}
}
