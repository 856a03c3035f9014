package cli

import (
	"strings"

	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/wording"
)

// hasSpan matches texts that contain a duration.
var hasSpan = input.Pattern(`\b[0-9]+(:[0-9]{2}:[0-9]{2}| s| min| h| days)\b`)

// problem writes a problem and its parts, and with full their effects and actions, too.
func (p *page) problem(x status.FoldedProblem, full bool) {
	if x.Level == status.Info.String() {
		x.Level = "NOTE"
	}
	head := wording.Wrap("", x.Level+" "+p.problemText(x.Problem), "  ", p.columns())
	p.b.WriteString(p.paint(levelColours[x.Level], x.Level) + strings.TrimPrefix(head, x.Level))
	if x.Incident != nil && x.Incident.Loss != "" {
		p.b.WriteString(wording.Wrap("  loss:   ", printable(x.Incident.Loss), "          ", p.columns()))
	}
	if x.Incident != nil && !p.all {
		x.Parts = nil
	}
	if full {
		p.effectAndAction(x.Problem, "  ")
	}
	for _, part := range x.Parts {
		p.b.WriteString(wording.Wrap("  - ", p.problemText(part), "    ", p.columns()))
		if full {
			p.effectAndAction(part, "    ")
		}
	}
	if full {
		p.b.WriteString("\n")
	}
}

// problemText returns the text of a problem with its resources and its age.
func (p *page) problemText(x status.Problem) string {
	text, most := x.Text, 3
	if x.Since != nil && !hasSpan().MatchString(text) {
		text += ", for " + ageText(*x.Since)
	}
	if p.all {
		most = len(x.Resources)
	}
	if len(x.Resources) > 0 {
		text = manyNames(x.Resources, most) + ": " + text
	}
	return printable(text)
}

func (p *page) effectAndAction(x status.Problem, indent string) {
	if x.Effect != "" {
		p.b.WriteString(wording.Wrap(indent, "effect: "+printable(x.Effect), indent+"        ", p.columns()))
	}
	if action := x.Command; action != "" {
		if x.On != "" && x.On != p.node {
			action = "on " + x.On + ": " + action
		}
		p.b.WriteString(indent + "action: " + p.paint(bold, printable(action)) + "\n") // in one line, so that it can be copied
	}
}
