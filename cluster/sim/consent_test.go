package sim

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// The administrator of all simulations is a script that never consents in advance. It adds --yes only after a hint has
// asked for that.

// The hints with which marsadm asks for consent.
const (
	refusalHint    = "to go on anyway, add --yes"
	incompleteHint = "--yes accepts such a result"
)

// answer is the result of a command of the administrator.
type answer struct {
	code int
	text string
	// request is the output with which marsadm has asked for consent; "" if it has not.
	request string
	// consented is set if code and text come from a run with --yes or --force.
	consented bool
}

// asksForConsent reports whether marsadm has refused for lack of consent, or offers to accept an incomplete result.
func asksForConsent(code int, text string) bool {
	return code != cli.ExitDone && (strings.Contains(text, refusalHint) || strings.Contains(text, incompleteHint))
}

// runWithConsent runs a command as it is. If marsadm asks for consent, it checks the refusal. Unless the administrator
// declines, it then repeats the command with --yes. A kill counts the changes of each run from the start.
func (r invocation) runWithConsent(args []string) (a answer) {
	var watching sync.Mutex // a command can work on several resources at a time
	before, first := map[string]string{}, r
	first.watch = func(link, output string) {
		watching.Lock()
		if _, known := before[link]; !known {
			before[link], _ = r.on.storedLink(link)
		}
		watching.Unlock()
		r.watch(link, output)
	}
	kills := r.on.kills.Load()
	a.code, a.text = first.run(args)
	a.consented = slices.Contains(args, "--yes") || slices.Contains(args, "--force")
	if !asksForConsent(a.code, a.text) || r.on.kills.Load() != kills || r.inc.isDead() {
		return a
	}
	a.request = a.text
	if a.consented {
		r.on.w.violation("consent", "%q has consent, and asks for it: %s", args, a.text)
	} else if a.code == cli.ExitFailed {
		r.on.checkRefusal(args, a.text, before)
	}
	if r.declines {
		return a
	}
	a.code, a.text = r.run(slices.Insert(slices.Clone(args), 1, "--yes"))
	a.consented = true
	return a
}

// refusalForm matches an error whose hint asks for consent.
var refusalForm = regexp.MustCompile(`(?m)^ERROR: (.*)\n\s*HINT: .*` + regexp.QuoteMeta(refusalHint))

// lossWords matches a sentence that tells of lost, unreachable or stale data.
var lossWords = regexp.MustCompile(`\b(los[et]s?|lacks?|lags?|overwrites|deletes?|deleted|no other member has|is up to .* old|` +
	`begin empty|can have (data|wrong blocks)|split brain)\b`)

// checkRefusal: a refusal for lack of consent names a loss, and has changed no intent of the resources that it names.
// before has the former values of the links that the command has written.
func (n *node) checkRefusal(args []string, text string, before map[string]string) {
	var named []string
	for _, refusal := range refusalForm.FindAllStringSubmatch(text, -1) {
		if !lossWords.MatchString(refusal[1]) {
			n.w.violation("consent", "%q on %s asks for consent, and names no loss: %s", args, n.name, text)
		}
		named = append(named, strings.FieldsFunc(refusal[1], func(c rune) bool { return strings.ContainsRune(" ,.:;", c) })...)
	}
	if leaving := before[schema.Leaving.Of(res, n.name).Path]; leaving != "" && leaving != symlinktree.Deleted {
		return // the command has first completed an interrupted leave-resource, whose changes these are
	}
	concernsSeveral := args[0] == "apply" || slices.Contains(args, "--from") || slices.Contains(args, "--all")
	for _, link := range slices.Sorted(maps.Keys(before)) {
		resource := string(schema.Find(link).Res)
		if resource == "" || (concernsSeveral && !slices.Contains(named, resource)) {
			continue
		}
		if now, changed := n.changedIntent(link, resource, before[link]); changed {
			n.w.violation("consent", "%q on %s asks for consent, and has changed %s from %q to %q: %s", args, n.name, link, before[link], now, text)
		}
	}
}
