package rules

import (
	"fmt"
	"strings"

	"mars/internal/admin/refusal"
	"mars/symlinktree"
)

// condition is the condition of wait-resource.
type condition struct {
	Text   string
	State  bool   // with is-: state that marsd reports, else a switch or the designation
	What   string // attach fetch replay sync primary secondary device consistent
	Wanted bool
}

// ParseCondition parses a CONDITION word.
func ParseCondition(word string) (condition, error) {
	c := condition{Text: word, Wanted: true}
	rest := word
	if r, ok := strings.CutPrefix(rest, "is-"); ok {
		c.State, rest = true, r
	}
	for _, s := range []struct {
		suffix string
		on     bool
	}{{"-on", true}, {"-1", true}, {"-off", false}, {"-0", false}} {
		if r, ok := strings.CutSuffix(rest, s.suffix); ok {
			c.Wanted, rest = s.on, r
			break
		}
	}
	words := map[string]string{
		"attach": "attach", "attached": "attach", "fetch": "fetch", "fetching": "fetch", "copy": "fetch", "copying": "fetch",
		"replay": "replay", "replaying": "replay", "sync": "sync", "syncing": "sync",
		"primary": "primary", "secondary": "secondary", "device": "device", "consistent": "consistent",
	}
	what, ok := words[rest]
	if !ok || !c.State && (what == "device" || what == "consistent") {
		return c, &refusal.UsageError{
			Reason: fmt.Sprintf("unknown condition %q", word),
			Hint:   "[is-]{attach|fetch|replay|sync|primary|secondary}[-on|-off], is-device[-on|-off] or is-consistent[-on|-off]",
		}
	}
	c.What = what
	return c, nil
}

// Met reports whether the condition holds, and the link that it depends on. With is-secondary the original waits for the opposite.
func (c condition) Met(t *symlinktree.Snapshot, r symlinktree.Resource, host string) (bool, string) {
	state := map[string]string{"attach": "is-attached", "fetch": "is-copying", "replay": "is-replaying", "sync": "is-syncing",
		"primary": "is-primary", "secondary": "is-primary", "device": "if-on"}
	todo := map[string]string{"attach": symlinktree.SwitchAttach, "fetch": symlinktree.SwitchConnect,
		"replay": symlinktree.SwitchAllowReplay, "sync": symlinktree.SwitchSync}
	designated, _ := t.Get(r.PrimaryPath())
	path := r.PrimaryPath()
	var now bool
	switch {
	case c.State:
		path = r.ActualPath(host, state[c.What])
		v, _ := t.Get(path)
		now = symlinktree.Switch(v) != (c.What == "secondary")
	case c.What == "primary":
		now = designated == host
	case c.What == "secondary":
		now = designated == symlinktree.NoHost
	default:
		path = r.TodoPath(host, todo[c.What])
		v, _ := t.Get(path)
		now = symlinktree.Switch(v)
	}
	v, _ := t.Get(path)
	return now == c.Wanted, path + " is " + OrMissing(v)
}
