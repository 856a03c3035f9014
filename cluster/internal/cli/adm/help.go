package adm

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/cli/macro"
)

func hasAnyPrefix(s string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(s, p) })
}

func help(_ context.Context, s *session, args []string) error {
	if len(args) == 0 {
		text := overview
		if s.opt.verbose > 0 {
			text = allCommands()
		}
		s.out.write(text)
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
		return &refusal.UsageError{Reason: fmt.Sprintf("no help for %q: no such command", name), Hint: didYouMean(suggest(name, nil))}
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

// needsOf describes the RES word of a command, whether the command changes anything, and an exception to --json.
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
	if !v.changes() && !v.writesFiles {
		out = append(out, "Changes nothing.")
	}
	if bare := bareOutput[v.name]; bare != "" {
		out = append(out, bare)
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

// overview is the help for the everyday commands. It fits a screen of 24 lines.
const overview = `marsadm [options] COMMAND [RESOURCE | RESOURCE,RESOURCE | all] [ARGS]

  status, top                    show the whole cluster, with its problems
  why RES                        explain a state, and name the next command
  primary RES                    move the primary to this node, without a loss
  failover RES                   take over, also if the old primary is dead
  invalidate RES                 discard this replica, and copy what differs
  verify RES [--repair]          compare the disks of all members
  snapshot RES NAME [--at TIME]  open the present or a past state as a device
  snapshot-list, snapshot-delete
  set-retention RES SPAN         keep every moment of the past on this node
  timeline, mark, bisect, rewind
  resize RES                     grow a resource whose disks have grown
  up RES, down RES               start or stop replication on this node

  create-cluster, join-cluster PEER, leave-cluster
  create-resource RES DISK, join-resource RES DISK, leave-resource RES

Options: --dry-run, --json, --timeout=SECONDS, --force
Exit codes: 0 done, 1 refused or failed, 2 usage, 3 timed out
marsadm help COMMAND explains a command, with an example.
marsadm help --verbose lists all commands and options.
`

// allCommands returns the help that lists all commands and options.
func allCommands() string {
	var b strings.Builder
	b.WriteString("marsadm [options] COMMAND [RESOURCE | RESOURCE,RESOURCE | all] [ARGS]\n")
	for _, g := range groups() {
		fmt.Fprintf(&b, "\n%s\n", g.title)
		for _, v := range g.verbs {
			helpLine(&b, strings.TrimSpace(v.name+" "+v.args), summary(&v))
		}
	}
	b.WriteString("\nOptions, before or after the command\n")
	for _, o := range globalOptions {
		if !o.ignored {
			helpLine(&b, optionText(o), o.help)
		}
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
	helpLine(&b, "view-wait-CONDITION", "waits as wait-resource does, and is 1")
	return b.String()
}
