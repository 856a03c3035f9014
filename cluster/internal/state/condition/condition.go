// Package condition has what the features need to declare and find their conditions. Package status joins their tables,
// and calls them in the order in which problems should be repaired.
package condition

import (
	"cmp"
	"slices"
	"strings"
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

func (s Severity) String() string { return [...]string{"OK", "WARNING", "CRITICAL", "UNKNOWN"}[s] }

// Row is a row of the table of everything that can be wrong with a node or a resource. Words in braces stand for
// values: {host} is the host of the report, {res} the resource, {disk} its disk there, {primary} the designated
// primary. It is an alias, so that go vet accepts rows without the names of the fields.
type Row = struct {
	Name     string
	Severity Severity
	State    string // "disk" or "replication": `marsadm check` puts the word that views show for this state in front
	Problem  string
	Effect   string
	Action   string // a command
	On       string // the host to type it on, or several: "b, c"
}

// ForcedTakeover is the action that makes a member primary without the writes that it lacks.
const ForcedTakeover = "marsadm pause-fetch {res}; marsadm primary --force {res}; marsadm resume-fetch {res}"

// ForcedTakeoverOf returns ForcedTakeover for a resource.
func ForcedTakeoverOf(res string) string { return strings.ReplaceAll(ForcedTakeover, "{res}", res) }

// Finding is a filled row. status.Finding describes the fields.
type Finding struct {
	Row
	Host, About, Link string
	LogSpaceFull      bool
}

// Worse raises the severity of a finding.
func (f *Finding) Worse(s Severity) *Finding {
	f.Severity = max(f.Severity, s)
	return f
}

// Sort sorts by severity, the worst first. Equal ones stay in the order in which they were found, causes first.
func Sort(list []Finding) {
	slices.SortStableFunc(list, func(a, b Finding) int { return cmp.Compare(b.Severity, a.Severity) })
}
