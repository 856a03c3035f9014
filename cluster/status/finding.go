package status

import (
	"cmp"
	"slices"

	"mars/internal/sys/lists"
)

// Severity rates a condition. The numbers are the exit codes of monitoring plugins.
type Severity = FindingSeverity

// Info only explains a state and is not a problem.
const (
	Info      = FindingInfo
	Warning   = FindingWarning
	Critical  = FindingCritical
	Undecided = FindingUndecided
)

// Condition is a row of Conditions. Words in braces stand for values.
type Condition Row

// Finding is a condition that was found on a host.
type Finding struct {
	Condition
	Resource string // empty: the whole node
	Host     string // the host of the report
	About    string // the host whose state it is: Host or another member
	Link     string // the link that shows it, or empty

	logSpaceFull bool   // the cause is a full file system of the logs
	outage       string // in a summary: the node whose silence is the cause
}

// Command returns the action. Unless it has to be typed only on node, it names the hosts: "on b, c: COMMAND".
func (f *Finding) Command(node string) string {
	if f.On == "" || f.On == node || f.Action == "" {
		return f.Action
	}
	return "on " + f.On + ": " + f.Action
}

// publicFindings converts the findings about a resource; res is empty for a node.
func publicFindings(res string, found ...FindingFinding) []Finding {
	return lists.Map(found, func(f FindingFinding) Finding {
		return Finding{f.Row, res, f.Host, f.About, f.Link, f.LogSpaceFull, ""}
	})
}

// Groups of conditions that are treated alike. Add each new condition to the group to which it belongs.
var (
	// the file system of the tree is filling up
	spaceConditions = []string{"emergency-level", "space-used", "space-free"}
	// the disk of the primary has errors; each member that copies it finds them
	sourceConditions = []string{"source-unreadable", "source-failing"}
	// effects of other conditions, if there are any
	lagConditions    = []string{"behind", "not-replayed", "backlog", "primary-fine", "secondary-fine"}
	daemonConditions = []string{"daemon-awaited", "daemon-never", "daemon-stopped", "daemon-silent", "tree-unwritable"}
	// a node does not answer; the action brings it back
	contactConditions = []string{"daemon-never", "daemon-stopped", "daemon-silent", "primary-silent", "primary-silent-partial",
		"primary-silent-last", "primary-unheard", "old-primary-silent", "replica-silent", "replica-stopped", "replica-unheard", "voter-missing"}
	// effects of the silence of the node that they are about, if it is unreachable
	absenceConditions = []string{"split-brain-silent", "opener-silent", "archive-behind"}
	// the designated primary does not answer
	lostPrimaryConditions = []string{"primary-silent", "primary-silent-partial", "primary-silent-last", "primary-unheard", "fetch-paused-silent"}
	// expected while a drained node is off
	drainConditions = []string{"daemon-stopped", "daemon-silent", "replica-silent", "replica-stopped", "replica-unheard", "voter-missing", "no-standby"}
	// an unreachable node blocks applications elsewhere, which a failover does not end
	applicationConditions = []string{"flush-waits", "flush-will-wait", "opener-silent"}
	// too few members work
	shortageConditions = []string{"copies-missing", "no-living-copy", "flush-waits", "flush-will-wait", "no-standby", "sync-copies-missing"}
)

func (f *Finding) in(group []string) bool { return slices.Contains(group, f.Name) }

// AboutDaemon reports whether the finding is that marsd of a host does not run, answer or publish. That concerns the
// node and all its resources.
func (f *Finding) AboutDaemon() bool { return f.in(daemonConditions) }

// Besides removes findings of a resource that a finding of its node covers: the node has left the cluster, or fetching
// has stopped because the file system of the tree is full.
func Besides(node, list []Finding) []Finding {
	return slices.DeleteFunc(slices.Clone(list), func(f Finding) bool {
		left := f.Name == "not-in-cluster" && slices.ContainsFunc(node, func(n Finding) bool {
			return n.Name == f.Name && n.Host == f.Host
		})
		stalledBySpace := f.logSpaceFull && f.Name == "fetch-stalled" && slices.ContainsFunc(node, func(n Finding) bool {
			return n.in(spaceConditions) && n.Host == f.Host
		})
		return left || stalledBySpace
	})
}

// Explain joins the findings of a node and of one of its resources. The one to repair first is at the beginning, and
// each cause is reported once.
func Explain(node, list []Finding) []Finding {
	if slices.ContainsFunc(list, func(f Finding) bool { return f.logSpaceFull && f.Name == "emergency" }) {
		node = slices.DeleteFunc(slices.Clone(node), func(f Finding) bool { return f.in(spaceConditions) })
	}
	all := slices.Concat(node, Besides(node, list))
	slices.SortStableFunc(all, func(a, b Finding) int { return cmp.Compare(b.Severity, a.Severity) })
	return all
}
