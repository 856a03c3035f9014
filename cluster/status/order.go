package status

import (
	"cmp"
	"slices"
)

// sortFindings sorts by severity, the worst first. Equal ones stay in the order in which they were found, causes first.
func sortFindings(list []Finding) {
	slices.SortStableFunc(list, func(a, b Finding) int { return cmp.Compare(b.Severity, a.Severity) })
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
	// The primary cannot serve, and no other member has a complete replica.
	lastCopyConditions = []string{"primary-replaced-alone", "primary-without-disk-alone",
		"disk-failed-last", "disk-exchanged-last", "log-refused-last"}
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
		return left || f.logSpaceFull && f.Name == "fetch-stalled" && slices.ContainsFunc(node, func(n Finding) bool {
			return n.in(spaceConditions) && n.Host == f.Host
		})
	})
}

// Explain joins the findings of a node and of one of its resources. The one to repair first is at the beginning, and
// each cause is reported once.
func Explain(node, list []Finding) []Finding {
	if slices.ContainsFunc(list, func(f Finding) bool { return f.logSpaceFull && f.Name == "emergency" }) {
		node = slices.DeleteFunc(slices.Clone(node), func(f Finding) bool { return f.in(spaceConditions) })
	}
	all := slices.Concat(node, Besides(node, list))
	sortFindings(all)
	return all
}
