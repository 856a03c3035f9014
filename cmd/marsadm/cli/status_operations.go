package cli

import (
	"fmt"
	"strings"

	"mars/cluster/model/exclusion"
	"mars/cluster/status"
	"mars/internal/format/wording"
)

// operations writes the running operations. The table already shows initial syncs and resyncs.
func (p *page) operations(list []status.ResourceSummary) {
	var lines []string
	for _, r := range list {
		for _, op := range r.Operations {
			if k := exclusion.Kind(op.Kind); k != exclusion.Sync && k != exclusion.Verify && k != exclusion.Repair {
				lines = append(lines, strings.TrimSuffix(r.Resource+": "+op.Text+": "+op.Progress, ": "))
			}
		}
		if r.Verify != nil && r.Verify.Progress != "" {
			lines = append(lines, "scrub of "+r.Resource+": "+r.Verify.Progress)
		}
	}
	p.resourceLines(lines)
}

// attachments writes on which nodes the devices are open.
func (p *page) attachments(list []status.ResourceSummary) {
	var lines []string
	for _, r := range list {
		for _, o := range r.Openings {
			lines = append(lines, r.Resource+": "+o.String())
		}
	}
	p.resourceLines(lines)
}

// services writes where each application runs. Those that do not run come first.
func (p *page) services(list []status.ResourceSummary) {
	var down, running []string
	for _, r := range list {
		switch {
		case r.Service == nil:
		case r.Service.Runs():
			running = append(running, r.Resource+": "+r.Service.String())
		default:
			down = append(down, r.Resource+": "+r.Service.String())
		}
	}
	p.resourceLines(append(down, running...))
}

// resourceLines writes a paragraph of sentences, or its beginning.
func (p *page) resourceLines(lines []string) {
	const most = 4
	if rest := len(lines) - most; rest > 1 && !p.all {
		lines = append(lines[:most], fmt.Sprintf("marsadm status --verbose has %d more such lines.", rest))
	}
	if len(lines) > 0 {
		p.b.WriteString("\n")
	}
	for _, line := range lines {
		p.b.WriteString(wording.Wrap("", printable(line), "  ", p.columns()))
	}
}
