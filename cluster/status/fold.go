package status

import (
	"slices"

	"mars/cluster/model/trust"
	"mars/internal/sys/lists"
)

// outageOf returns the node whose silence causes a finding about the resource of the context, or about a node. It is
// empty if the finding has another cause, or several.
func (c *Context) outageOf(f Finding) string {
	if (f.in(lostContact) || f.in(effectOfSilence)) && c.Silent(f.About) {
		return f.About
	}
	if !f.in(tooFewMembers) {
		return ""
	}
	members := trust.FullMembers(c.Tree, c.Resource())
	p := c.designatedOrLast()
	unable := lists.Filter(members, func(m string) bool { return c.Silent(m) || (m != p && c.obstacleOf(p, m).text != "") })
	if len(unable) != 1 || !c.Silent(unable[0]) {
		return ""
	}
	if copies := c.Copies(); f.Is(CondCopiesMissing) && copies.Sound+1 < copies.Wanted {
		return ""
	}
	return unable[0]
}

// FoldedProblem is a problem as people read it.
type FoldedProblem struct {
	Problem
	// Parts are the problems that one unreachable node causes, the worst first. They do not repeat the command of the
	// whole.
	Parts []Problem
	// Incident is set if the whole is one. Then Parts are only details, with commands of their own.
	Incident *Incident
}

// FoldProblems joins the entries of a summary that are one problem for people. An entry for each node that has to act
// becomes one that lists the nodes in On: "b, c". Several entries with the same SilentNode become the parts of one
// problem.
func FoldProblems(problems []Problem) (out []FoldedProblem) {
	joined := joinNodes(problems)
	causedBy := make(map[string][]Problem)
	for _, p := range joined {
		if p.SilentNode != "" {
			causedBy[p.SilentNode] = append(causedBy[p.SilentNode], p)
		}
	}
	folded := make(map[string]bool)
	for _, p := range joined {
		if parts := causedBy[p.SilentNode]; len(parts) < 2 {
			out = append(out, FoldedProblem{Problem: p})
		} else if !folded[p.SilentNode] {
			out, folded[p.SilentNode] = append(out, foldOutage(parts)), true
		}
	}
	return out
}

func joinNodes(problems []Problem) (joined []Problem) {
	for _, p := range problems {
		if last := len(joined) - 1; last >= 0 && differOnlyInNode(joined[last], p) {
			joined[last].On += ", " + p.On
		} else {
			joined = append(joined, p)
		}
	}
	return joined
}

func differOnlyInNode(a, b Problem) bool {
	otherNode := a.On != "" && b.On != "" && a.On != b.On
	sameCondition := a.Level == b.Level && a.Condition == b.Condition && a.Host == b.Host
	sameWords := a.Text == b.Text && a.Effect == b.Effect && a.Command == b.Command
	return otherNode && sameCondition && sameWords && slices.Equal(a.Resources, b.Resources)
}

// foldOutage joins the problems of one unreachable node. The action of the whole is the one that brings the node back.
func foldOutage(parts []Problem) FoldedProblem {
	node := parts[0].SilentNode
	whole := Problem{Level: parts[0].Level, Host: node, SilentNode: node, Text: "the node " + node + " is unreachable"}
	if i := slices.IndexFunc(parts, func(p Problem) bool { return lostContact.Has(p.Condition) }); i >= 0 {
		whole.Command, whole.On = parts[i].Command, parts[i].On
	}
	for i, p := range parts {
		whole.Resources = append(whole.Resources, p.Resources...)
		if p.Command == whole.Command && p.On == whole.On {
			parts[i].Command, parts[i].On = "", ""
		}
	}
	slices.Sort(whole.Resources)
	whole.Resources = slices.Compact(whole.Resources)
	slices.SortStableFunc(whole.Resources, NaturalCompare)
	return FoldedProblem{Problem: whole, Parts: parts}
}
