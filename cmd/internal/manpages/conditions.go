package main

import (
	"fmt"
	"slices"
	"strings"

	"mars/cluster/status"
)

// conditions returns docs/CONDITIONS.md: everything that `marsadm why` and `marsadm check` can find.
func conditions() string {
	var b strings.Builder
	b.WriteString(`# Conditions

<!-- made by "make man" from cluster/status/conditions.go -->

` + "`marsadm why RES`" + ` and ` + "`marsadm check`" + ` can report these conditions. They print the most urgent one first.
Words in capitals stand for names and numbers. JSON output has the name in ` + "`condition`" + `.

The severity OK explains a state. The table has the lowest severity of each condition: silence, lag and space become
critical at the limits of ` + "`marsadm check`" + `.

| name | severity | problem | effect | action | on |
|---|---|---|---|---|---|
`)
	for _, c := range status.Conditions {
		action := c.Action
		if action != "" && action != "{command}" {
			action = "`" + placeholders(strings.ReplaceAll(action, "|", `\|`)) + "`"
		} else if action != "" {
			action = "depends on the reason"
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s | %s |\n", c.Name, c.Severity, placeholders(c.Problem), placeholders(c.Effect), action, placeholders(c.On))
	}
	return b.String()
}

// placeholders writes {host} as HOST.
func placeholders(s string) string {
	var b strings.Builder
	for s != "" {
		before, rest, found := strings.Cut(s, "{")
		b.WriteString(before)
		if !found {
			break
		}
		name, after, _ := strings.Cut(rest, "}")
		switch {
		case name == "at":
			b.WriteString("depends on the reason")
		case slices.Contains([]string{"reason", "hint", "remaining", "value", "fill", "use", "log", "others", "takeover", "choice"}, name):
			b.WriteString("…")
		default:
			b.WriteString(strings.ToUpper(name))
		}
		s = after
	}
	return b.String()
}
