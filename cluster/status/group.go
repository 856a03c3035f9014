package status

import (
	"cmp"
	"slices"
	"strings"

	"mars/internal/format/input"
)

// maxSimilar is how many findings of one condition are listed separately because their numbers differ.
const maxSimilar = 4

// maxListed is how many resources a command names, if it could say "all" instead.
const maxListed = 8

// group merges the findings that several resources have in common, the worst first. An action for several nodes gives
// one problem for each node. total is the number of resources in the cluster.
func group(found []Finding, total int) []Problem {
	type key struct{ name, about, on, outage string }
	keyOf := func(f Finding) key {
		if f.in(reportedByEachNode) && f.Resource == "" {
			return key{name: f.Name}
		}
		return key{f.Name, f.About, f.On, f.outage}
	}
	count := make(map[key]int)
	for _, f := range found {
		count[keyOf(f)]++
	}
	var groups [][]Finding
	byKey := make(map[key][]int)
	for _, f := range found {
		k := keyOf(f)
		i := slices.IndexFunc(byKey[k], func(g int) bool {
			first := groups[g][0]
			hasOwnCause := f.Name == condDrillFailed.Name // it differs in more than numbers
			manySimilar := count[k] > maxSimilar && f.Resource != "" && first.Resource != "" && !hasOwnCause
			return manySimilar || sameText(first.Problem, first.Resource, f.Problem, f.Resource)
		})
		if i < 0 {
			byKey[k] = append(byKey[k], len(groups))
			groups = append(groups, []Finding{f})
		} else {
			groups[byKey[k][i]] = append(groups[byKey[k][i]], f)
		}
	}
	out := make([]Problem, 0, len(groups))
	for _, g := range groups {
		p := merge(g, total)
		for node := range strings.SplitSeq(g[0].On, ", ") {
			p.On = node
			p.Resources = slices.Clone(p.Resources)
			out = append(out, p)
		}
	}
	slices.SortStableFunc(out, func(a, b Problem) int { return cmp.Compare(severityOf(b.Level), severityOf(a.Level)) })
	return out
}

// sameText reports whether text a about resource resA differs from text b about resB only in the name of the resource.
// It compares word by word, because a resource can have a name like "data" or "a".
func sameText(a, resA, b, resB string) bool {
	return slices.EqualFunc(strings.Fields(a), strings.Fields(b), func(x, y string) bool {
		return x == y || (resA != "" && strings.ReplaceAll(x, resA, resB) == y)
	})
}

// merge returns the problem of a group of findings, without its node.
func merge(list []Finding, total int) Problem {
	f := list[0]
	p := Problem{Condition: f.Name, Host: f.About, Text: f.Problem, Effect: f.Effect, Action: f.Action,
		Command: f.Action, Link: f.Link, Resources: []string{}, SilentNode: f.outage}
	worst := Info
	for _, f := range list {
		if f.Resource != "" && !slices.Contains(p.Resources, f.Resource) {
			p.Resources = append(p.Resources, f.Resource)
		}
		worst = max(worst, f.Severity)
	}
	p.Level = worst.String()
	if len(p.Resources) < 2 {
		return p
	}
	p.Command = mergeActions(list, total)
	if effect, _ := replaceResource(f.Effect, f.Resource, resourceWord(p.Resources, total)); effect != f.Effect {
		if slices.ContainsFunc(list, func(g Finding) bool { return !sameText(f.Effect, f.Resource, g.Effect, g.Resource) }) {
			effect = f.Effect + ". That is for " + f.Resource + ": see marsadm why for the others"
		}
		p.Effect = effect
	}
	return p
}

// mergeActions returns one command line for all findings. Actions that differ only in the RES word of marsadm get a
// list of resources. Others, for example with the path of a disk, follow each other.
func mergeActions(list []Finding, total int) string {
	const mark = "\x00"
	var forms []string
	resources := make(map[string][]string)
	for _, f := range list {
		form, complete := replaceResource(f.Action, f.Resource, mark)
		if !complete {
			form = f.Action
		}
		if resources[form] == nil {
			forms = append(forms, form)
		}
		if !slices.Contains(resources[form], f.Resource) {
			resources[form] = append(resources[form], f.Resource)
		}
	}
	for i, form := range forms {
		forms[i] = strings.ReplaceAll(form, mark, resourceWord(resources[form], total))
	}
	return strings.Join(forms, "; ")
}

// resourceWord returns the RES word of marsadm for a list of resources.
func resourceWord(list []string, total int) string {
	if len(list) > maxListed && len(list) == total {
		return "all"
	}
	return strings.Join(list, ",")
}

// marsadmCommand matches a command up to its RES word. The groups are the verb and that word.
var marsadmCommand = input.Pattern(`\bmarsadm ([a-z-]+)(?: --[a-z-]+)* ([^ ;,]*[^ ;,.])`)

// singleVerbs are the advised verbs of marsadm that refuse a list of resources.
var singleVerbs = []string{"join-resource", "create-resource", "rehearse", "timeline", "rewind", "add-volume", "clone"}

// replaceResource replaces res by word where it is the RES word of a command in text. complete is false if a command
// accepts no list, and has kept res.
func replaceResource(text, res, word string) (out string, complete bool) {
	complete = true
	out = marsadmCommand().ReplaceAllStringFunc(text, func(command string) string {
		m := marsadmCommand().FindStringSubmatch(command)
		switch {
		case m[2] != res:
			return command
		case slices.Contains(singleVerbs, m[1]):
			complete = false
			return command
		}
		return strings.TrimSuffix(command, res) + word
	})
	return out, complete
}
