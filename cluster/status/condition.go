package status

import (
	"cmp"
	"slices"
	"strings"

	"mars/cluster/model/message"
	"mars/cluster/model/policy"
)

// FindingSeverity rates a condition. The numbers are the exit codes of monitoring plugins.
type FindingSeverity int

// FindingInfo only explains a state and is not a problem.
const (
	FindingInfo FindingSeverity = iota
	FindingWarning
	FindingCritical
	FindingUndecided // the state could not be determined
)

func (s FindingSeverity) String() string {
	return [...]string{"OK", "WARNING", "CRITICAL", "UNKNOWN"}[s]
}

// Row describes one thing that can be wrong with a node or a resource. Problem names the node and the root cause, but
// not the resource, which status, check and why print in front of it. Effect states the consequence, and what to look
// for if Action only shows something.
//
// Words in braces stand for
// values: {host} is the host of the report, {res} the resource, {disk} its disk there, {primary} the designated
// primary. It is an alias, so that go vet accepts rows without the names of the fields.
type Row = struct {
	Name     string
	Severity FindingSeverity
	State    string // "disk" or "replication": `marsadm check` puts the word that views show for this state in front
	Problem  string
	Effect   string
	Action   string // a command
	On       string // the host to type it on, or several: "b, c"
}

// ForcedFailover is the action that makes a member primary without the writes that it lacks.
const ForcedFailover = "marsadm pause-fetch {res}; marsadm primary --force {res}; marsadm resume-fetch {res}"

// ForcedFailoverOf returns ForcedFailover for a resource.
func ForcedFailoverOf(res string) string { return strings.ReplaceAll(ForcedFailover, "{res}", res) }

// FindingFinding is a condition that was detected, with the actual names and amounts in its texts. Finding describes
// the fields.
type FindingFinding struct {
	Row
	Host, About, Link string
	LogSpaceFull      bool
}

// Worse raises the severity of a finding.
func (f *FindingFinding) Worse(s FindingSeverity) *FindingFinding {
	f.Severity = max(f.Severity, s)
	return f
}

// Sort sorts by severity, the worst first. Equal ones stay in the order in which they were found, causes first.
func Sort(list []FindingFinding) {
	slices.SortStableFunc(list, func(a, b FindingFinding) int { return cmp.Compare(b.Severity, a.Severity) })
}

// Finder collects the conditions of a resource or of a node, as one host has them.
type Finder struct {
	*View
	Host     string // the host of the report
	Members  []string
	Findings []FindingFinding
	// Explained: a cause of the replication problem was found. Its effects are left out.
	Explained bool

	desired *policy.Resource // cached by the method policies
}

// Add adds the condition of that name. link shows it; values are pairs of a word and its value. The result is valid
// until the next call.
func (x *Finder) Add(name, link string, values ...string) *FindingFinding {
	x.Findings = append(x.Findings, *x.Finding(x.Host, name, link, values...))
	return &x.Findings[len(x.Findings)-1]
}

// Source returns the source of the messages about the resource and the host of the report.
func (x *Finder) Source() message.Source { return message.Of(x.Res, x.Host) }

// Message returns the first message of marsd that exists with one of the keys.
func (x *Finder) Message(keys ...string) message.Message {
	for _, key := range keys {
		if m := x.Source().Get(x.Tree, key); m.Text != "" {
			return m.Message
		}
	}
	return message.Message{}
}

// Quote returns the text of a message after a colon; empty if there is none.
func Quote(m message.Message) string {
	if m.Text == "" {
		return ""
	}
	return ": " + m.Text
}
