package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/internal/format/wording"
)

func explainVerbs() []verb {
	return []verb{{
		name: "why", args: "[RES]",
		help: "explain the state of a resource, what it waits for, and what to run next",
		about: "Reads only the local tree. For each problem it prints the effect and the next command to run, with " +
			"the host on which to run it. With --verbose, or if the output is not a terminal, it also prints the " +
			"link that shows the problem, with its raw value and its age. --host=NAME explains another member, and " +
			"--json is for programs.",
		example:  "marsadm why r0",
		options:  limitOptions,
		explains: true, res: optRes, readOnly: true, anyResource: true, json: true, each: whyVerb,
	}}
}

// reason is a finding as `why --json` shows it.
type reason struct {
	Text     string   `json:"text"`
	Link     string   `json:"link"` // the link that says so, or empty
	Value    string   `json:"value"`
	Since    *float64 `json:"since_seconds"` // age of that link
	WaitsFor string   `json:"waits_for"`     // the other host on which the command has to run, or empty
	Next     string   `json:"next_command"`

	Condition string `json:"condition"` // its row in docs/reference/CONDITIONS.md
	Level     string `json:"level"`
	Effect    string `json:"effect"`
}

// causes returns the findings that explain the state of a resource. That it is behind is one only if there is no other.
func causes(c *status.Context, r *status.Report) []status.Finding {
	return status.Causes(status.Explain(c.NodeFindings(c.NodeReport()), c.Findings(r)))
}

// findingsByNode returns one finding for each node that has to act.
func findingsByNode(findings []status.Finding) (list []status.Finding) {
	for _, f := range findings {
		for node := range strings.SplitSeq(f.On, ", ") {
			f.On = node
			list = append(list, f)
		}
	}
	return list
}

// reasons returns a reason for each finding.
func reasons(c *status.Context, list []status.Finding) []reason {
	out := make([]reason, len(list))
	for i, f := range list {
		e := reason{Text: f.Problem, Link: f.Link, Next: f.Command(c.Node), Condition: f.Name, Level: f.Severity.String(), Effect: f.Effect}
		if f.On != c.Node {
			e.WaitsFor = f.On
		}
		if v, ok := c.AsWritten().Get(f.Link); ok && f.Link != "" {
			e.Value = v
			if entry, ok := c.AsWritten().Entry(f.Link); ok {
				age := max(0, c.Age(entry.Stamp).Round(time.Millisecond).Seconds())
				e.Since = &age
			}
		}
		out[i] = e
	}
	return out
}

// whyDocument is `why --json`.
type whyDocument struct {
	jsonHead
	Resource         string   `json:"resource"`
	Host             string   `json:"host"`
	Role             string   `json:"role"`
	DiskState        string   `json:"disk_state"`
	ReplicationState string   `json:"replication_state"`
	Reasons          []reason `json:"reasons"`

	AutoFailover *status.AutoFailoverReport `json:"auto_failover,omitempty"`
}

func whyVerb(_ context.Context, j *job) error {
	j.recheckSplit(string(j.Res))
	c := &j.withLimits(string(j.Res)).Context
	r := c.Report(j.Host)
	if j.opt.json {
		list := reasons(c, findingsByNode(causes(c, r)))
		return j.printJSON(j.out.write, whyDocument{j.jsonHead(), r.Resource, r.Host, r.Role, r.DiskState, r.ReplicationState, list, r.AutoFailover})
	}
	list, withLinks := reasons(c, causes(c, r)), j.showsLinks()
	if slices.ContainsFunc(list, isOutsider) {
		j.print("%s", outsiderText(c, r, list, withLinks))
		return nil
	}
	j.print("%s", whyText(r, list, withLinks))
	return nil
}

// showsLinks reports whether why prints the link behind each reason. Raw values, such as JSON and Unix times, distract
// a person at a terminal, but scripts can rely on them.
func (s *session) showsLinks() bool { return !s.env.OutTerminal || s.opt.verbose > 0 }

// whyText returns the output of `marsadm why`.
func whyText(r *status.Report, list []reason, withLinks bool) string {
	var b strings.Builder
	b.WriteString(stateLine(r))
	if r.AutoFailover != nil {
		fmt.Fprintf(&b, "it %s\n", printable(r.AutoFailover.String()))
	}
	for _, o := range r.Openings {
		fmt.Fprintf(&b, "the device is %s\n", printable(o.String()))
	}
	return b.String() + reasonsText(list, withLinks)
}

func stateLine(r *status.Report) string {
	return fmt.Sprintf("%s on %s is %s: disk %s, replication %s\n", r.Resource, r.Host, r.Role, r.DiskState, r.ReplicationState)
}

// reasonsText returns a paragraph for each reason.
func reasonsText(list []reason, withLinks bool) string {
	var b strings.Builder
	for _, e := range list {
		label := "problem"
		if e.Level == status.Info.String() {
			label = "state"
		}
		line := func(label, text string) {
			if text != "" {
				fmt.Fprintf(&b, "%-9s%s\n", label+":", printable(text))
			}
		}
		b.WriteString("\n")
		line(label, e.Text)
		line("effect", e.Effect)
		line("action", e.Next)
		if withLinks && e.Value != "" {
			says := e.Link + " = " + e.Value
			if e.Since != nil {
				says += ", for " + wording.SpanText(*e.Since)
			}
			line("link", says)
		}
	}
	return b.String()
}
