package adm

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"mars/cmd/internal/macro"
	"mars/internal/admin/refusal"
)

func hasAnyPrefix(s string, prefixes ...string) bool {
	for _, p := range prefixes {
		if strings.HasPrefix(s, p) {
			return true
		}
	}
	return false
}

func help(_ context.Context, s *session, args []string) error {
	if len(args) == 0 {
		s.out.write(helpText(s.opt.verbose > 0))
		return nil
	}
	name := args[0]
	if name == "view" {
		s.out.write(viewHelp())
		return nil
	}
	if m, ok := macro.Lookup(strings.TrimPrefix(name, "view-")); ok && strings.HasPrefix(name, "view-") {
		s.print("marsadm %s [RES] %s\n  %s\n", name, m.Args, m.Help)
		return nil
	}
	v := findVerb(name)
	if v == nil {
		root, _ := newRoot("", nil)
		var e *refusal.UsageError
		errors.As(unknownCommand(root, name), &e)
		return &refusal.UsageError{Reason: fmt.Sprintf("no help for %q: no such command", name), Hint: e.Hint}
	}
	s.out.write(commandHelp(v))
	return nil
}

// helpWidth is the line length of help texts.
const helpWidth = 78

// commandHelp returns the help for one command. It fits a screen of 24 lines.
func commandHelp(v *verb) string {
	var b strings.Builder
	fmt.Fprintf(&b, "marsadm [options] %s\n\n", strings.TrimSpace(v.name+" "+v.args))
	b.WriteString(wrap("  ", upperFirst(strings.TrimSuffix(summary(v), "."))+"."))
	d, _ := detailOf(v.name)
	if d.about != "" {
		b.WriteString("\n" + wrap("  ", d.about))
	}
	if needs := needsOf(v); needs != "" {
		b.WriteString("\n" + wrap("  ", needs))
	}
	if d.example != "" {
		b.WriteString("\nExample:\n  " + d.example + "\n")
	}
	return b.String()
}

// summary returns the one-line help of a command. That of a rare name can only refer to another command.
func summary(v *verb) string {
	if v.help != "" {
		return v.help
	}
	other := families[v.name]
	if base := strings.TrimSuffix(strings.TrimSuffix(v.name, "-local"), "-global"); other == "" || base != v.name {
		other = base
	}
	text := "= " + other
	if strings.HasSuffix(v.name, "-global") {
		text += ", on all hosts"
	}
	return text
}

func upperFirst(s string) string {
	if s == "" || s[0] < 'a' || s[0] > 'z' {
		return s
	}
	return string(s[0]-'a'+'A') + s[1:]
}

// needsOf describes the RES word of a command, and whether the command changes anything.
func needsOf(v *verb) string {
	var out []string
	switch {
	case v.res == oneRes && (v.single || v.newResource):
		out = append(out, "RES is the name of one resource.")
	case v.res == oneRes:
		out = append(out, "RES is a resource, a comma list, or all; --parallel does several at once.")
	case v.res == optRes:
		out = append(out, "Without RES it is done for all.")
	}
	if v.readOnly || v.noTree {
		out = append(out, "Changes nothing.")
	}
	return strings.Join(out, " ")
}

// wrap breaks a text into lines.
func wrap(indent, text string) string { return wrapAt(indent, text, indent, helpWidth) }

// optionText returns an option as the help shows it.
func optionText(o option) string {
	switch o.arity {
	case oneValue:
		return "--" + o.name + "=" + o.value
	case optionalValue:
		return "--" + o.name + "[=" + o.value + "]"
	}
	return "--" + o.name
}

// helpLine adds a command or option and its help. A long usage gets a line of its own.
func helpLine(b *strings.Builder, usage, help string) {
	if len(usage) > 34 {
		fmt.Fprintf(b, "  %s\n", usage)
		usage = ""
	}
	fmt.Fprintf(b, "  %-34s %s\n", usage, help)
}

func helpText(all bool) string {
	var b strings.Builder
	b.WriteString("marsadm [options] COMMAND [RESOURCE | RESOURCE,RESOURCE | all] [ARGS]\n")
	for _, g := range groups() {
		fmt.Fprintf(&b, "\n%s\n", g.title)
		for _, v := range g.verbs {
			if !v.hidden || all {
				helpLine(&b, strings.TrimSpace(v.name+" "+v.args), v.help)
			}
		}
	}
	b.WriteString("\nOptions, before or after the command\n")
	for _, o := range globalOptions {
		if !o.ignored {
			helpLine(&b, optionText(o), o.help)
		}
	}
	b.WriteString("\nExit codes: 0 done, 1 refused or failed, 2 usage, 3 timed out\nmarsadm help COMMAND says more; --verbose lists the rare commands, too\n")
	return b.String()
}

func viewHelp() string {
	var b strings.Builder
	b.WriteString("marsadm view [RES]          status of resources\nmarsadm view-NAME [RES] [ARGS]\n\n")
	for _, m := range macro.All() {
		helpLine(&b, strings.TrimSpace("view-"+m.Name+" "+m.Args), m.Help)
	}
	helpLine(&b, "view-wait-CONDITION", "waits as wait-resource does, and is 1")
	return b.String()
}
