package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/model/refusal"
	"mars/internal/format/input"
	"mars/internal/sys/lists"
)

// synonyms has one word for all that mean the same in the name of a command.
var synonyms = map[string]string{
	"ls": "list", "show": "list", "rm": "delete", "del": "delete", "remove": "delete", "destroy": "delete", "drop": "delete",
	"add": "create", "new": "create", "make": "create", "cancel": "stop", "abort": "stop", "suspend": "pause",
	"snap": "snapshot", "res": "resource", "vol": "volume", "host": "node", "peer": "node",
}

// meaningOf returns a text that is equal for names which differ only in order, case, separators, plurals and synonyms.
func meaningOf(name string) string {
	words := strings.FieldsFunc(strings.ToLower(name), func(c rune) bool { return c == '-' || c == '_' || c == ' ' })
	for i, w := range words {
		words[i] = strings.TrimSuffix(w, "s")
		for _, form := range []string{w, words[i]} {
			if same, ok := synonyms[form]; ok {
				words[i] = same
			}
		}
	}
	slices.Sort(words)
	return strings.Join(words, "-")
}

// spelling is a name that a user can try for a command.
type spelling struct{ name, command string }

func knownSpellings() (all []spelling) {
	add := func(command, otherNames string) {
		for _, name := range append(strings.Fields(otherNames), command) {
			all = append(all, spelling{name, command})
		}
	}
	for _, v := range allVerbs() {
		if !isMacroCommand(v.name) {
			add(v.name, v.suggestFor)
		}
		for _, f := range v.forms {
			add(v.name+" "+f.word, f.suggestFor)
		}
	}
	return all
}

// commandsWhere returns the commands with a spelling that matches, in sorted order.
func commandsWhere(matches func(spelling) bool) []string {
	found := lists.Map(lists.Filter(knownSpellings(), matches), func(s spelling) string { return s.command })
	slices.Sort(found)
	return slices.Compact(found)
}

// commandsMeant returns the commands that have the meaning of a name.
func commandsMeant(name string) []string {
	if exact := commandsWhere(func(s spelling) bool { return s.name == name }); len(exact) > 0 {
		return exact
	}
	meaning := meaningOf(name)
	return commandsWhere(func(s spelling) bool { return meaningOf(s.name) == meaning })
}

// maxSuggestions limits the commands in a hint.
const maxSuggestions = 5

// suggest returns the commands that an unknown command and the words after it can mean.
func suggest(name string, words []string) []string {
	if meaningOf(name) == "" {
		return nil
	}
	name = strings.ToLower(name)
	words = words[:min(2, len(words))]
	joined := lists.Map(words, func(w string) string { return name + " " + w })
	for _, text := range append(joined, name, "list "+name) {
		if found := commandsMeant(text); len(found) > 0 {
			return found
		}
	}
	meaning := meaningOf(name)
	for limit := 1; limit <= min(3, len(name)/3); limit++ {
		if found := commandsWhere(func(s spelling) bool {
			return min(typos(name, s.name), typos(meaning, meaningOf(s.name))+1) <= limit
		}); len(found) > 0 {
			return found
		}
	}
	found := commandsWhere(func(s spelling) bool {
		isPart := strings.HasPrefix(s.name, name) || strings.HasSuffix(s.name, "-"+name)
		if len(name) < 3 || !isPart {
			return false
		}
		v := findVerb(s.name)
		return v != nil && !v.hidden
	})
	if len(found) == 0 && len(words) > 0 { // the resource, or the name of another program, comes first
		return commandsMeant(words[0])
	}
	return found
}

// typos returns the edit distance of two words. Two swapped letters count as one.
func typos(a, b string) int {
	for i := 1; i < len(a) && len(a) == len(b); i++ {
		if a[i-1] != b[i-1] && a[:i-1]+a[i:i+1]+a[i-1:i]+a[i+1:] == b {
			return 1
		}
	}
	return input.Distance(a, b)
}

func didYouMean(commands []string) string {
	if len(commands) == 0 || len(commands) > maxSuggestions {
		return "marsadm help lists the commands"
	}
	return "did you mean " + strings.Join(commands, " or ") + "?"
}

func unknownCommand(name string, words []string) error {
	return &refusal.UsageError{Reason: fmt.Sprintf("unknown command %q", name), Hint: didYouMean(suggest(name, words))}
}

// addHint completes the error of a command whose words are wrong: with the command that they mean, as in "snapshot delete
// r0 old", or else with the usage.
func addHint(err error, v *verb, words []string) {
	usage, wrong := errors.AsType[*refusal.UsageError](err)
	refused, _ := errors.AsType[*refusal.Error](err)
	for _, word := range words[:min(2, len(words))] {
		unknownResource := refused != nil && refused.Code == refusal.NotFound && refused.Resource == word
		if word == "" || (!wrong && !unknownResource) {
			continue
		}
		typed := v.name + " " + word
		switch meant := commandsMeant(typed); {
		case len(meant) == 0 || slices.Contains(meant, typed):
		case slices.Contains(meant, v.name): // the word is surplus
		case wrong:
			usage.Hint = didYouMean(meant)
		default:
			refused.Hint = didYouMean(meant)
		}
	}
	if wrong && usage.Hint == "" {
		usage.Hint = "usage: marsadm " + strings.TrimSpace(v.name+" "+v.args)
	}
}

// warnOfCommandAsName warns if a new snapshot or restore point has a name like "list". Such a name is valid.
func (j *job) warnOfCommandAsName(undo string) {
	if undo == "" || len(j.args) != 1 || j.opt.afterDashes > 0 || optDelete.of(j) {
		return
	}
	name := j.args[0]
	if meant := commandsMeant(j.Command + " " + name); len(meant) > 0 && !slices.Contains(meant, j.Command) {
		j.Warn("%q is the name of the new %s; %s To delete it: marsadm %s %s %s", name, j.Command, didYouMean(meant), undo, j.Res, name)
	}
}
