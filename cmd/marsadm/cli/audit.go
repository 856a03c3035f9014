package cli

import (
	"cmp"
	"slices"
	"strings"

	"mars/cluster/command/control"
	"mars/internal/format/redact"
)

// newRecord returns the record of a command line for the event log; nil if the command changes nothing.
func newRecord(v *verb, n normalised, env Env) *control.AuditRecord {
	if !v.changes() && !v.writesFiles {
		return nil
	}
	public := max(0, len(n.words)-n.afterDashes) // "--" can stand before the command
	arguments := slices.Clone(n.words[:public])
	for _, word := range n.args {
		if word == "--" {
			break
		}
		if name, isOption := strings.CutPrefix(word, "--"); isOption {
			arguments = append(arguments, withoutSecret(name)...)
		}
	}
	return control.NewAuditRecord(control.AuditedCommand{
		Name: cmp.Or(v.aliasOf, v.name), Program: "marsadm", Arguments: arguments, LocalArguments: n.words[public:],
		Typed: env.Person, Getenv: env.Getenv, Now: env.Now,
	})
}

// withoutSecret returns an option for the record. Those that only name this node are left out.
func withoutSecret(nameAndValue string) []string {
	name, _, _ := strings.Cut(nameAndValue, "=")
	switch o := findOption(name); {
	case name == "root" || name == "node":
		return nil
	case o != nil && o.secret:
		return []string{"--" + name + "=" + redact.Mark}
	}
	return []string{"--" + nameAndValue}
}
