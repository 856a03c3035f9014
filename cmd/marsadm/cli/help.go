package cli

import (
	"context"
	"fmt"
	"strings"

	"mars/cluster/model/refusal"
	"mars/cmd/marsadm/macro"
	"mars/internal/format/wording"
)

func help(_ context.Context, s *session, args []string) error {
	if len(args) == 0 {
		text := overview()
		if s.opt.verbose > 0 {
			text = allCommands()
		}
		s.out.write(text)
		return nil
	}
	name := args[0]
	if m, ok := macro.Lookup(strings.TrimPrefix(name, "view-")); ok && strings.HasPrefix(name, "view-") {
		s.print("marsadm %s [RES] %s\n  %s\n%s", name, m.Args, m.Help, optionHelp(macroVerb(name)))
		return nil
	}
	v := findVerb(name)
	if v == nil {
		return &refusal.UsageError{Reason: fmt.Sprintf("no help for %q: no such command", name), Hint: didYouMean(suggest(name, nil))}
	}
	s.out.write(commandHelp(v))
	return nil
}

// helpWidth is the line length of help texts.
const helpWidth = 78

// commandHelp returns the help for one command. The text before the options fits a screen of 24 lines.
func commandHelp(v *verb) string {
	if v.topic != nil {
		return v.topic() + optionHelp(v)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "marsadm [options] %s\n\n", strings.TrimSpace(v.name+" "+v.args))
	b.WriteString(wrap("  ", upperFirst(strings.TrimSuffix(v.help, "."))+"."))
	if v.about != "" {
		b.WriteString("\n" + wrap("  ", v.about))
	}
	if needs := needsOf(v); needs != "" {
		b.WriteString("\n" + wrap("  ", needs))
	}
	if v.example != "" {
		b.WriteString("\nExample:\n  " + v.example + "\n")
	}
	return b.String() + optionHelp(v)
}

// optionColumn is where the help of an option begins.
const optionColumn = 29

// optionHelp lists the options of a command.
func optionHelp(v *verb) string {
	var b strings.Builder
	indent := strings.Repeat(" ", optionColumn)
	for i, o := range v.ownOptions() {
		if i == 0 {
			b.WriteString("\nOptions, beside the global ones of marsadm help --verbose:\n")
		}
		fmt.Fprintf(&b, "  %-*s %s", optionColumn-3, o, strings.TrimLeft(wrap(indent, o.help), " "))
	}
	return b.String()
}

func upperFirst(s string) string {
	if s == "" || s[0] < 'a' || s[0] > 'z' {
		return s
	}
	return string(s[0]-'a'+'A') + s[1:]
}

// needsOf describes the RES word of a command, whether the command changes anything, and an exception to --json.
func needsOf(v *verb) string {
	var out []string
	switch {
	case v.res == oneRes && (v.single || v.newResource):
		out = append(out, "RES is the name of one resource.")
	case v.res == oneRes:
		out = append(out, "RES is a resource, a comma list, or all.")
	case v.res == optRes:
		out = append(out, "Without RES the command applies to all resources.")
	}
	if !v.changes() && !v.writesFiles {
		out = append(out, "Changes nothing.")
	}
	if v.bare != "" {
		out = append(out, v.bare)
	}
	return strings.Join(out, " ")
}

// wrap breaks a text into lines.
func wrap(indent, text string) string { return wording.Wrap(indent, text, indent, helpWidth) }

// helpLine adds a command or option and its help. A long usage gets a line of its own.
func helpLine(b *strings.Builder, usage, help string) {
	if len(usage) > 34 {
		fmt.Fprintf(b, "  %s\n", usage)
		usage = ""
	}
	fmt.Fprintf(b, "  %-34s %s\n", usage, help)
}

// synopsis is the first line of the help.
const synopsis = "marsadm [options] COMMAND [RESOURCE | RESOURCE,RESOURCE | all] [ARGS]\n"

// allCommands returns the help that lists all commands and options.
func allCommands() string {
	var b strings.Builder
	b.WriteString(synopsis)
	for _, g := range helpGroups() {
		fmt.Fprintf(&b, "\n%s\n", g.title)
		for _, v := range g.verbs {
			helpLine(&b, strings.TrimSpace(v.name+" "+v.args), v.help)
			if v.aliasOf == "" {
				for _, o := range v.options {
					helpLine(&b, "    "+o.String(), o.help)
				}
			}
		}
	}
	b.WriteString("\nOptions of commands that process a list of resources one by one\n")
	helpLine(&b, optParallel.String(), optParallel.help)
	b.WriteString("\nGlobal options; each option can come before or after the command\n")
	for _, o := range globalOptions {
		helpLine(&b, o.String(), o.help)
	}
	b.WriteString("\nExit codes: 0 done, 1 refused or failed, 2 usage, 3 timed out\nmarsadm help COMMAND explains a " +
		"command, with an example.\n")
	return b.String()
}

func viewHelp() string {
	var b strings.Builder
	b.WriteString("marsadm view [RES]          status of resources\nmarsadm view-NAME [RES] [ARGS]\n\n")
	for _, m := range macro.All() {
		helpLine(&b, strings.TrimSpace("view-"+m.Name+" "+m.Args), m.Help)
	}
	helpLine(&b, "view-wait-CONDITION", "waits as wait-resource does, and prints 1")
	return b.String()
}
