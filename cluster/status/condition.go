package status

import (
	"cmp"
	"slices"
	"strings"

	"mars/cluster/model/message"
	"mars/cluster/model/policy"
	"mars/symlinktree"
)

// Severity rates a condition. The numbers are the exit codes of monitoring plugins.
type Severity int

// Info only explains a state and is not a problem.
const (
	Info Severity = iota
	Warning
	Critical
	Undecided // the state could not be determined
)

func (s Severity) String() string {
	return [...]string{"OK", "WARNING", "CRITICAL", "UNKNOWN"}[s]
}

// Condition describes one thing that can be wrong with a node or a resource. Problem names the node and the root cause, but
// not the resource, which status, check and why print in front of it. Effect states the consequence, and what to look
// for if Action only shows something.
//
// Words in braces stand for
// values: {host} is the host of the report, {res} the resource, {disk} its disk there, {primary} the designated
// primary.
type Condition struct {
	Name     string
	Severity Severity
	State    string // "disk" or "replication": `marsadm check` puts the word that views show for this state in front
	Problem  string
	Effect   string
	Action   string // a command
	On       string // the host to type it on, or several: "b, c"

	groups Group
}

// Is reports whether c is one of these conditions.
func (c Condition) Is(list ...*Condition) bool {
	return slices.ContainsFunc(list, func(other *Condition) bool { return other.Name == c.Name })
}

// forcedFailover is the action that makes a member primary without the writes that it lacks.
const forcedFailover = "marsadm pause-fetch {res}; marsadm primary --force {res}; marsadm resume-fetch {res}"

// forcedFailoverOf returns forcedFailover for a resource.
func forcedFailoverOf(res string) string { return strings.ReplaceAll(forcedFailover, "{res}", res) }

// Worse raises the severity of a finding.
func (f *Finding) Worse(s Severity) *Finding {
	f.Severity = max(f.Severity, s)
	return f
}

// sort sorts by severity, the worst first. Equal ones stay in the order in which they were found, causes first.
func sort(list []Finding) {
	slices.SortStableFunc(list, func(a, b Finding) int { return cmp.Compare(b.Severity, a.Severity) })
}

// finder collects the conditions of a resource or of a node, as one host has them, in the order in which they should be
// repaired.
type finder struct {
	*Context
	Res      symlinktree.Resource // empty: the node
	Host     string               // the host of the report
	Members  []string
	Findings []Finding

	// Explained: a cause of the replication problem was found. Its effects are left out.
	Explained bool
	// hasReplication: the sync, fetch and replay of the replica were examined.
	hasReplication bool

	r        *Report          // nil: the conditions of a node are searched
	reported map[string]bool  // members whose silence was reported, and links whose meaning was
	desired  *policy.Resource // cached by the method policies
}

func newFinder(c *Context, r *Report) *finder {
	return &finder{Context: c, Res: c.Resource(), Host: r.Host, Members: r.Members, r: r, reported: make(map[string]bool)}
}

// Add adds a condition. link shows it; values are pairs of a word and its value. The result is valid
// until the next call.
func (x *finder) Add(condition *Condition, link string, values ...string) *Finding {
	x.Findings = append(x.Findings, *x.Finding(x.Host, condition, link, values...))
	return &x.Findings[len(x.Findings)-1]
}

// Source returns the source of the messages about the resource and the host of the report.
func (x *finder) Source() message.Source { return message.Of(x.Res, x.Host) }

// Message returns the first message of marsd that exists with one of the keys.
func (x *finder) Message(keys ...string) message.Message {
	for _, key := range keys {
		if m := x.Source().Get(x.Tree, key); m.Text != "" {
			return m.Message
		}
	}
	return message.Message{}
}

// quote returns the text of a message after a colon; empty if there is none.
func quote(m message.Message) string {
	if m.Text == "" {
		return ""
	}
	return ": " + m.Text
}
