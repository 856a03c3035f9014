package main

import (
	"cmp"
	"fmt"
	"strings"

	"mars/internal/format/schema"
)

// schemaPage has the tables of the schema, after the line that begins with schemaBegin.
const (
	schemaPage  = "docs/internals/TREE-SCHEMA.md"
	schemaBegin = "<!-- begin: internal/format/schema"
)

// mergeRules has the word with which the tables name each rule for merging, and its explanation.
var mergeRules = []struct {
	trait      schema.Traits
	word, text string
}{
	{schema.Authored, "authored", "A value counts only if H, or ORIGIN, has written it ([TRUST](../reference/TRUST.md)). " +
		"In a directory this holds for all links."},
	{schema.Orderable, "orderable", "H sets the link when a member requests that with `todo-H/links`."},
	{schema.MergedFirst, "first", "The link is merged before the other entries that arrive with it."},
	{schema.Designates, "designates", "If H has to refuse the stamp of such a link, H does not become primary without `--force`."},
	{schema.KeptWhileNeeded, "needed", "H refuses the tombstone of a log that it has, and that a member still needs."},
	{schema.KeepsName, "named", "A tombstone or `(any)` does not replace a real name."},
	{schema.KeptWhileOpen, "open",
		"While H has its disk open, H refuses a tombstone that was written while it was connected, " +
			"and sets the link again."},
	{schema.KeptWhilePrimary, "primary", "The primary does the same."},
	{schema.OwnWhileOpen, "own",
		"While H has its disk open, H overrides a different value with its own value and a newer stamp, " +
			"except in its first exchange with a peer."},
	{schema.OwnPosition, "position", "A value from before the start of H does not replace that of H, " +
		"which may have been restored ([MEMBERSHIP](../reference/MEMBERSHIP.md))."},
	{schema.ProvesLog, "proof",
		"If a value from before the start of H names a log of H that is missing or shorter, H does not use its disk."},
	{schema.Membership, "member", "H notes in `local-H/member` that the link came from a peer."},
}

// schemaTables returns the generated part of docs/internals/TREE-SCHEMA.md.
func schemaTables() string {
	var b strings.Builder
	b.WriteString("| merge rule | effect |\n|---|---|\n")
	for _, m := range mergeRules {
		fmt.Fprintf(&b, "| %s | %s |\n", m.word, m.text)
	}
	inResource := func(r *schema.Row) bool { return strings.HasPrefix(r.Pattern, schema.ResourceDir.Row.Pattern) }
	done := map[*schema.Row]bool{}
	for _, table := range []struct {
		title, prefix string
		has           func(*schema.Row) bool
	}{
		{"Directories", "", (*schema.Row).IsDir},
		{"Requests, and what a node keeps for itself", "", isLocal},
		{"Links of a resource", schema.ResourceDir.Row.Pattern, inResource},
		{"Links of the cluster", "", func(*schema.Row) bool { return true }},
	} {
		path := "path"
		if table.prefix != "" {
			path += " in `" + table.prefix + "`"
		}
		fmt.Fprintf(&b,
			"\n### %s\n\n| %s | value | meaning | written by | replicated; merge rules |\n|---|---|---|---|---|\n",
			table.title, path)
		for _, r := range schema.Rows() {
			if !done[r] && table.has(r) {
				done[r] = true
				fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s |\n", strings.TrimPrefix(r.Pattern, table.prefix),
					r.Format.Syntax, meaning(r), writers(r.Writer), exchange(r))
			}
		}
	}
	return b.String()
}

// isLocal reports whether a row, or the directory in which it lies, is not replicated.
func isLocal(r *schema.Row) bool {
	for _, dir := range schema.Rows() {
		if dir.IsDir() && dir.Traits.Has(schema.Local) && strings.HasPrefix(r.Pattern, dir.Pattern) {
			return true
		}
	}
	return r.Traits.Has(schema.Local)
}

func meaning(r *schema.Row) string {
	switch {
	case r.Traits.Has(schema.Request):
		return "request: " + r.Meaning
	case r.Traits.Has(schema.Ours):
		return "ours: " + r.Meaning
	}
	return r.Meaning
}

func writers(w schema.Writer) string {
	if w.Daemon {
		return strings.TrimSuffix("marsd; "+w.Commands, "; ")
	}
	return cmp.Or(w.Commands, "others")
}

func exchange(r *schema.Row) string {
	if isLocal(r) {
		return "no"
	}
	words := []string{"yes"}
	for _, m := range mergeRules {
		if r.Traits.Has(m.trait) {
			words = append(words, m.word)
		}
	}
	return strings.Join(words, "; ")
}
