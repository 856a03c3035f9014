package status

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"mars/cluster/model/pool"
	"mars/internal/format/input"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
)

// Incident concerns whole nodes, and has one command for all their resources. Screens show it instead of the problems
// that it explains.
type Incident struct {
	Kind    string   `json:"kind"`  // down, returned or drained
	Level   string   `json:"level"` // of its worst problem; OK if it has none
	Nodes   []string `json:"nodes"`
	Text    string   `json:"text"`
	Loss    string   `json:"loss"` // what Command loses; can be empty
	Effect  string   `json:"effect"`
	Command string   `json:"command"`

	Down []string `json:"-"` // the resources that Text calls down

	on       string // the nodes to type Command on; empty: any
	problems []int  // indexes in Summary.Problems
}

// Fold returns the incidents and the problems that they do not explain, the worst first.
func (s *Summary) Fold() (out []FoldedProblem) {
	if len(s.Incidents) == 0 {
		return FoldProblems(s.Problems)
	}
	explained := make(map[int]bool)
	for _, in := range s.Incidents {
		whole := FoldedProblem{Problem: Problem{Level: in.Level, Text: in.Text, Effect: in.Effect, Command: in.Command, On: in.on}, Incident: &in}
		for _, i := range in.problems {
			whole.Parts, explained[i] = append(whole.Parts, s.Problems[i]), true
		}
		out = append(out, whole)
	}
	var others []Problem
	for i, p := range s.Problems {
		if !explained[i] {
			others = append(others, p)
		}
	}
	for _, p := range joinNodes(others) {
		out = append(out, FoldedProblem{Problem: p})
	}
	slices.SortStableFunc(out, func(a, b FoldedProblem) int { return cmp.Compare(severityOf(b.Level), severityOf(a.Level)) })
	return out
}

// incidentFinder derives the incidents from a summary that is otherwise complete.
type incidentFinder struct {
	*Summary
	c         *Context
	resources map[string]*ResourceSummary
}

// addIncidents adds nothing to a summary of some resources, because a command would concern more than it has shown.
func (s *Summary) addIncidents(c *Context, all []string) {
	x := incidentFinder{s, c, make(map[string]*ResourceSummary, len(s.Resources))}
	for i, r := range s.Resources {
		x.resources[r.Resource] = &s.Resources[i]
	}
	leftOut := func(res string) bool { return x.resources[res] == nil && Exists(c.Tree, res) }
	if c.Silent(c.Node) || c.TreeFault(c.Node) != "" || !slices.Contains(Hosts(c.Tree), c.Node) || slices.ContainsFunc(all, leftOut) {
		return
	}
	for _, in := range []*Incident{x.down(), x.returned(), x.drained()} {
		if in != nil {
			s.Incidents = append(s.Incidents, *in)
		}
	}
}

// newIncident returns an incident with the problems that it explains.
func (x incidentFinder) newIncident(kind string, nodes []string, explains func(Problem) bool) *Incident {
	in, worst := &Incident{Kind: kind, Nodes: nodes}, Info
	for i, p := range x.Problems {
		if explains(p) {
			in.problems, worst = append(in.problems, i), max(worst, severityOf(p.Level))
		}
	}
	in.Level = worst.String()
	return in
}

// within reports whether the problem concerns no other resources than these.
func (p Problem) within(resources []string) bool {
	return !slices.ContainsFunc(p.Resources, func(res string) bool { return !slices.Contains(resources, res) })
}

// lacksOnly reports whether p is a lack of copies that ends when those on the nodes are healthy.
func (x incidentFinder) lacksOnly(p Problem, nodes []string) bool {
	return p.Condition == CondCopiesMissing.Name && !slices.ContainsFunc(p.Resources, func(res string) bool {
		copies := x.resources[res].Copies
		if copies == nil {
			return true
		}
		there := lists.Filter(copies.Replicas, func(r CopyReport) bool { return slices.Contains(nodes, r.Host) && r.State != string(pool.Sound) })
		return copies.Sound+len(there) < copies.Wanted
	})
}

// label returns a LABEL=VALUE that the pools of exactly these nodes have; "" if there is none, and for a single node.
func (x incidentFinder) label(nodes []string) (found string) {
	labelled := make(map[string][]string)
	for _, p := range x.Pools {
		for name, value := range p.Labels {
			labelled[name+"="+value] = append(labelled[name+"="+value], p.Host)
		}
	}
	for _, label := range slices.Sorted(maps.Keys(labelled)) {
		if len(nodes) > 1 && slices.Equal(sortedSet(labelled[label]), sortedSet(nodes)) && (found == "" || strings.HasPrefix(label, "site=")) {
			found = label
		}
	}
	return found
}

// nodesWord returns the NODES word of marsadm.
func (x incidentFinder) nodesWord(nodes []string) string {
	return input.ShellWord(cmp.Or(x.label(nodes), strings.Join(nodes, ",")))
}

// nodesText names nodes in a sentence, and appends the words that fit their number.
func (x incidentFinder) nodesText(nodes []string, one, more string) string {
	if label := x.label(nodes); label != "" {
		return label + " (" + wording.Names(nodes, maxNamed) + ")" + one
	}
	return subject(nodes, one, more)
}

// maxNamed is how many of a long list of nodes or resources a sentence names.
const maxNamed = 3

// subject lists names, and appends the words that fit their number.
func subject(names []string, one, more string) string {
	if len(names) == 1 {
		more = one
	}
	return wording.Names(names, maxNamed) + more
}

func sortedSet(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }
