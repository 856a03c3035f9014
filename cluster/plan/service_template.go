package plan

import (
	"fmt"
	"strings"

	"mars/internal/format/schema"
)

// followTemplate prepares the units of templates, and reports on them. marsadm starts and stops them.
func (p *servicePlanner) followTemplate() {
	p.prepare()
	node := p.Facts.Node
	want := schema.SystemdWant.Of(p.Res).Read(p.Tree)
	exit := schema.UnitStatus.Of(p.Res, "start", node).Read(p.Tree)
	tried := exit.State == schema.Present && exit.Stamp > max(p.report.Designation, want.Stamp)
	switch {
	case want.V != node || p.Primary != node || p.ShutsDown:
		p.setState(schema.ServiceStopped, "")
	case p.StaysUp:
		p.setState(schema.ServiceRunning, "")
	case p.AllUp, !tried, !p.serves():
		p.setState(schema.ServiceStarting, "")
	case p.Died != "":
		p.setState(schema.ServiceFailed, p.Died)
	case exit.V != 0:
		p.setState(schema.ServiceFailed, fmt.Sprintf("the start of %s has ended with exit code %d", p.Template, exit.V))
	case strings.HasSuffix(p.Template, ".script"): // only its exit code tells
		p.setState(schema.ServiceRunning, "")
	case p.AnyUp:
		p.setState(schema.ServiceStarting, "")
	default:
		p.setState(schema.ServiceStopped, p.Template+" has ended")
	}
}
