package cli

import (
	"fmt"
	"strings"

	"mars/cmd/marsadm/macro"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
)

// Manual returns the manual page marsadm(8). differences is the section about the original, in Markdown.
func Manual(differences string) string {
	p := wording.NewManPage("marsadm", 8, "administer MARS, disaster recovery and high availability for block devices")
	p.Section("SYNOPSIS")
	p.Para("`marsadm` [options] COMMAND [RESOURCE | RESOURCE,RESOURCE | `all`] [ARGS]")
	p.Section("DESCRIPTION")
	p.Para("MARS provides disaster recovery and high availability for block devices. It replicates them over any " +
		"distance, asynchronously by default, and offers failover, point-in-time recovery and backups. `marsadm` " +
		"writes the desired state into a tree of symlinks, usually /mars. marsd(8) on each node acts on it, " +
		"exchanges the tree with the other nodes, and reports back through it. `marsadm` never talks to a daemon " +
		"directly, and needs a running one only for commands that wait for it.")
	p.Para("Options may come before or after the command. Unknown options and surplus words are refused before " +
		"anything is read. A command that is refused has changed nothing.")
	p.Section("OPTIONS")
	for _, o := range globalOptions {
		p.Item(o.String(), upperFirst(o.help)+".")
	}
	names := lists.Map(ignoredOptions, func(o *option) string { return "--" + o.name })
	p.Para("The other options are listed with their commands. An option without an effect on the command causes a warning. " +
		"A command that changes something refuses it if it would limit the change, as --at, --on and --max-loss do.")
	p.Para("Accepted without an effect, for scripts of the original: " + strings.Join(names, ", ") + ".")
	p.Section("COMMANDS")
	for _, g := range helpGroups() {
		p.Sub(g.title)
		for i := range g.verbs {
			manualVerb(p, &g.verbs[i])
		}
	}
	p.Section("VIEWS")
	p.Para("`marsadm view-NAME` [RES] [ARGS] prints one value or a few lines:")
	for _, m := range macro.All() {
		p.Item(strings.TrimSpace("view-"+m.Name+" "+m.Args), upperFirst(m.Help)+".")
	}
	manualEnd(p, differences)
	return p.String()
}

func manualVerb(p *wording.ManPage, v *verb) {
	if strings.HasPrefix(v.help, "ignored") || isMacroCommand(v.name) {
		return
	}
	p.Item(strings.TrimSpace(v.name+" "+v.args), upperFirst(strings.TrimSuffix(v.help, "."))+".")
	if v.aliasOf != "" {
		return
	}
	if v.about != "" {
		p.More(v.about)
	}
	for _, o := range v.ownOptions() {
		p.More("`" + o.String() + "`: " + o.help + ".")
	}
}

// exitMeanings explains the exit codes.
var exitMeanings = []struct {
	code int
	text string
}{
	{ExitDone, "Done."}, {ExitFailed, "Refused or failed. The error gives the cause, and the hint says what to do."},
	{ExitUsage, "The command line is invalid."},
	{ExitTimeout, "The awaited state was not reached within --timeout. A timeout is never reported as success."},
	{ExitDifferent, "verify has found a copy that differs, is unreadable, or has changed without a write."},
	{ExitIncomplete, "The work is done, but the result is stale or incomplete: a backup or an archive can lack writes, " +
		"restore --all has left data unrestored, or verify or archive check has left something out."},
	{ExitSalvaged, "The result of backup, snapshot, clone, restore, archive open or rewind lacks lost ranges, or can have wrong blocks."},
}

func manualEnd(p *wording.ManPage, differences string) {
	p.Section("EXIT STATUS")
	for _, c := range exitMeanings {
		p.Item(fmt.Sprint(c.code), c.text)
	}
	p.Para("With several resources, marsadm tries each one, and a failure of one does not stop the others.")
	p.Para("A command that would lose data as a side effect, or give a stale result, needs consent. A person is asked. " +
		"A script is refused with the exit code 1, unless it gives --yes.")
	p.Section("ENVIRONMENT")
	for _, e := range [][2]string{
		{"MARS_ROOT", "Root of the tree, /mars if unset."}, {"MARS_NODE", "Name of this node, the host name if unset."},
		{"MARS_SECRET", "The file with the cluster secret, or the secret itself."},
		{"MARS_YES", "With the value 1, each command runs as with --yes. Releases before 0.8 ignore it."},
		{"MARS_TOKEN", "The commands that invite and setup print pass their token in it. Only the value env:MARS_TOKEN " +
			"of --token or --join reads it."},
		{"MARS_CONFIG", "The settings of marsd, /etc/mars/marsd.conf if unset. Its root, node and secret apply if no " +
			"option or variable sets them, unless another root is named."},
		{"MARS_PATH", "Directories with hooks, macros and templates, separated by colons; " +
			"else ~/.marsadm, /etc/marsadm, /usr/lib/marsadm and /usr/local/lib/marsadm."},
		{"ETC_MARSADM", "The directory to use instead of /etc/marsadm."},
		{"SYSTEMCTL, SYSTEMD_SUBDIR, SYSTEMD_SCRIPTS_SUBDIR, SYSTEMD_TARGET_DIR, SYSTEMD_ESCAPE, SYSTEMD_INCAPE, SYSTEMD_DEPENDENCIES",
			"Places and characters of the systemd templates, see mars(5)."},
		{"SYSTEMD_RECURSIVE_CALL", "Set for programs that units run: marsadm then leaves units alone."},
	} {
		p.Item(e[0], e[1])
	}
	p.Section("HOOKS")
	p.Para("In each directory of MARS_PATH the executables `hook-pre-COMMAND`, `hook-pre`, " +
		"and those in `hook-pre-COMMAND.d` and `hook-pre.d`, run before a command that changes a resource, " +
		"those with `post` after it, with the arguments COMMAND RESOURCE ARGS; " +
		"`hook-all-pre` and `hook-all-post` run around a list of resources. MARS_ROOT, MARS_NODE and MARS_HOST are set. " +
		"A hook that fails stops the command for that resource, unless it is forced.")
	p.Section("DIFFERENCES FROM THE ORIGINAL")
	p.Markdown(differences)
	p.Section("SEE ALSO")
	p.Para("marsd(8), mars(5)")
}
