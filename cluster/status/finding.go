package status

import (
	"cmp"
	"slices"
)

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

// AboutDaemon reports whether the finding is that marsd of a host does not run, answer or publish. That concerns the
// node and all its resources.
func (f *Finding) AboutDaemon() bool { return f.in(aboutDaemon) }

// Besides removes findings of a resource that a finding of its node covers: the node has left the cluster, or fetching
// has stopped because the file system of the tree is full.
func Besides(node, list []Finding) []Finding {
	return slices.DeleteFunc(slices.Clone(list), func(f Finding) bool {
		left := f.Is(condNotInCluster) && slices.ContainsFunc(node, func(n Finding) bool {
			return n.Name == f.Name && n.Host == f.Host
		})
		stalledBySpace := f.logSpaceFull && f.Is(condFetchStalled) && slices.ContainsFunc(node, func(n Finding) bool {
			return n.in(aboutSpace) && n.Host == f.Host
		})
		return left || stalledBySpace
	})
}

// Explain joins the findings of a node and of one of its resources. The one to repair first is at the beginning, and
// each cause is reported once.
func Explain(node, list []Finding) []Finding {
	if slices.ContainsFunc(list, func(f Finding) bool { return f.logSpaceFull && f.Is(CondEmergency) }) {
		node = slices.DeleteFunc(slices.Clone(node), func(f Finding) bool { return f.in(aboutSpace) })
	}
	all := slices.Concat(node, Besides(node, list))
	slices.SortStableFunc(all, func(a, b Finding) int { return cmp.Compare(b.Severity, a.Severity) })
	return all
}
