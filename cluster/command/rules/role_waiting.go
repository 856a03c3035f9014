package rules

import (
	"fmt"
	"strings"

	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// condition is what wait-resource waits for.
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
	needsIs := what == "device" || what == "consistent" // these have no switch
	if !ok || (needsIs && !c.State) {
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
	if primary := schema.Primary.Of(r); !c.State && (c.What == "primary" || c.What == "secondary") {
		if c.What == "secondary" {
			host = symlinktree.NoHost
		}
		return primary.Is(t, host) == c.Wanted, Describe(t, primary)
	}
	if c.What == "device" && schema.Opened.Of(r, host).Get(t).Socket != "" {
		return c.Wanted, "the device is open on " + host
	}
	rows := map[string]schema.Flag{"attach": schema.Attach, "fetch": schema.Connect, "replay": schema.AllowReplay, "sync": schema.AllowSync}
	if c.State {
		rows = map[string]schema.Flag{"attach": schema.IsAttached, "fetch": schema.IsCopying,
			"replay": schema.IsReplaying, "sync": schema.IsSyncing,
			"primary": schema.IsPrimary, "secondary": schema.IsPrimary, "device": schema.DeviceOn}
	}
	link := rows[c.What].Of(r, host)
	return (link.Get(t) != (c.What == "secondary")) == c.Wanted, Describe(t, link)
}
