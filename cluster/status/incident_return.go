package status

import (
	"slices"
	"strings"

	"mars/cluster/model/failover"
	"mars/cluster/model/service"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

func (x incidentFinder) homeOf(r ResourceSummary) string {
	return failover.HomeOf(x.c.Tree, symlinktree.Resource(r.Resource))
}

// serviceHasFailed reports whether the last start on a node has failed. That has its own condition and advice.
func (x incidentFinder) serviceHasFailed(r ResourceSummary, node string) bool {
	report, _ := service.Answer(x.c.Tree, symlinktree.Resource(r.Resource), node)
	return report.Failure != ""
}

// failback is what that command would do for the nodes that answer again.
type failback struct {
	nodes    []string
	roles    []string // resources that have failed over from the nodes
	split    []string // resources with writes that it discards
	lost     int64    // bytes of log
	disputed []string // resources whose split brain needs a decision of its own
}

// withSplitBrain returns the resources that have a split brain, whether the command can resolve it or not.
func (f failback) withSplitBrain() []string { return slices.Concat(f.split, f.disputed) }

// text counts the resources that can fail back as they are, and those that cannot.
func (f failback) text() string {
	var parts []string
	split := f.withSplitBrain()
	ready := lists.Filter(f.roles, func(resource string) bool { return !slices.Contains(split, resource) })
	if len(ready) > 0 {
		parts = append(parts, wording.Count(len(ready), "resource", "resources")+" can fail back")
	}
	if len(split) > 0 {
		parts = append(parts, wording.Count(len(split), "resource has", "resources have")+" a split brain")
	}
	return strings.Join(parts, ", and ")
}

// returned returns the incident of the nodes whose resources have failed over, and that are reachable again.
func (x incidentFinder) returned() *Incident {
	var f failback
	for _, r := range x.Resources {
		node := x.homeOf(r)
		homeIsBack := node != "" && !x.c.Silent(node) && !failover.Drained(x.c.Tree, node)
		if homeIsBack && r.Primary != nil && !x.c.Silent(*r.Primary) && !x.serviceHasFailed(r, node) {
			f.nodes = append(f.nodes, node)
			f.roles = append(f.roles, r.Resource)
		}
	}
	if len(f.roles) == 0 {
		return nil
	}
	f.nodes = sortedSet(f.nodes)
	for _, r := range x.Resources {
		x.addSplit(&f, r)
	}
	in := x.newIncident("returned", f.nodes, func(p Problem) bool {
		if p.Condition == CondSplitBrain.Name {
			return slices.Contains(f.nodes, p.On) && p.within(f.split)
		}
		return x.lacksOnly(p, f.nodes) && p.within(f.withSplitBrain())
	})
	in.Text = x.nodesText(f.nodes, " is", " are") + " back: " + f.text()
	in.Command = "marsadm failback " + x.nodesWord(f.nodes)
	if f.lost > 0 {
		in.Loss = "--force discards " + wording.SizeText(f.lost) + " of " + wording.Names(f.split, maxNamed) +
			", which the failover has left behind. To keep these writes, first take a snapshot on " + x.nodesWord(f.nodes)
	}
	switch {
	case len(f.disputed) > 0:
		in.Effect = "before you add --force, resolve the split brain of " + wording.Names(f.disputed, maxNamed) + " with its own action"
	case f.lost > 0:
		in.Command += " --force"
	}
	return in
}

// addSplit notes the writes that the nodes of a failback have, and the primary lacks. Discarding them is not advised
// while they are the only new writes, are in no log, or an application adds to them.
func (x incidentFinder) addSplit(f *failback, r ResourceSummary) {
	if len(r.Split) == 0 || r.Primary == nil {
		return
	}
	c := x.c.about(r.Resource, x.c.Node)
	losers := lists.Filter(f.nodes, func(h string) bool { return slices.Contains(r.Split, h) && diverged(c.history(), h, *r.Primary) })
	has := func(condition *Condition) bool {
		return slices.ContainsFunc(x.Problems, func(p Problem) bool { return p.Condition == condition.Name && slices.Contains(p.Resources, r.Resource) })
	}
	cannotSave := func(h string) bool {
		return c.history().HasUnlogged(h, *r.Primary) || (c.is(schema.IsPrimary, h) && schema.OpenCount.Of(c.Resource(), h).Get(c.Tree) != 0)
	}
	switch {
	case len(losers) == 0, has(CondSplitBrainRejoins):
	case !has(CondSplitBrain) || x.homeOf(r) == "" || slices.ContainsFunc(losers, cannotSave):
		f.disputed = append(f.disputed, r.Resource)
	default:
		f.split = append(f.split, r.Resource)
		f.lost += slices.Max(lists.Map(losers, func(h string) int64 { return c.history().WrittenBeyond(h, *r.Primary) }))
	}
}

// drained returns the notice about drained nodes.
func (x incidentFinder) drained() *Incident {
	nodes := lists.Map(lists.Filter(x.Nodes, func(n NodeSummary) bool { return n.Drained && !x.isDown(n) }),
		func(n NodeSummary) string { return n.Host })
	if len(nodes) == 0 {
		return nil
	}
	in := &Incident{Kind: "drained", Level: Info.String(), Nodes: nodes, Text: x.nodesText(nodes, " is", " are") + " drained",
		Effect: "copies there are not replaced. Run the action after the maintenance", Command: "marsadm failback " + x.nodesWord(nodes)}
	if running := lists.Filter(nodes, func(h string) bool { return !x.c.Silent(h) }); len(running) > 0 {
		in.Effect = "switch off only after marsadm drain " + x.nodesWord(running) + " has succeeded; " + in.Effect
	}
	if left := len(x.designatedOn(nodes...)); left > 0 {
		in.Text += ", but still primary of " + wording.Count(left, "resource", "resources")
		in.Effect, in.Command = "repeat the drain before you switch off, or cancel it: "+in.Command, "marsadm drain "+x.nodesWord(nodes)
	}
	return in
}
