package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/model/desired"
	"mars/cluster/model/pool"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// unfinishedConditions is the part of Conditions about commands that give resources their settings.
var unfinishedConditions table

// The conditions of unfinishedConditions.
var (
	condCommandUnfinished = unfinishedConditions.add("command-unfinished", Warning, "", "the command {verb} on {on} {end}",
		"resources or settings may be missing. The action does the rest. "+
			"To dismiss the warning instead: marsadm delete-file --force {link}",
		"{command}", "{on}")
	condSettingsUnfinished = unfinishedConditions.add("settings-unfinished", Warning, "",
		"the resource lacks settings, because its {verb} has not finished",
		"it may lack its archive, its retention or its automatic failover. The action sets them",
		"{command}", "{on}")
)

// repeatable is a command for all resources that records how to repeat it.
type repeatable struct {
	verb    string // as in schema.Unconfigured
	link    *schema.Link[schema.UnfinishedCommand]
	operand string   // stands for unknown arguments
	last    []string // follow the arguments
	// left returns the resources of a record whose work is still missing.
	left func(symlinktree.Reader, schema.UnfinishedCommand) []string
}

var (
	applyCommand   = repeatable{"apply", schema.UnfinishedApply, "FILE", nil, desired.LeftByApply}
	restoreCommand = repeatable{"restore", schema.UnfinishedRestore, "TARGET", []string{"--all"}, desired.LeftByRestore}
)

// line returns the command with some arguments.
func (c repeatable) line(args []string) string {
	if len(args) == 0 {
		args = []string{c.operand}
	}
	return "marsadm " + input.ShellWords(slices.Concat([]string{c.verb}, args, c.last)...)
}

// RestoreCommandFor returns the command that gets the data for which a hold waits.
func RestoreCommandFor(hold schema.ServiceHold) string {
	command := restoreCommand.line([]string{cmp.Or(hold.Target, restoreCommand.operand)})
	if hold.Encrypted {
		command += " --key restore.key"
	}
	return command
}

// runs reports whether the command still renews its record.
func (c repeatable) runs(v *Context) bool {
	record := c.link.Read(v.Tree)
	return record.State == schema.Present && !record.V.Failed && v.Age(record.Stamp) < schema.UnfinishedLife
}

// recordOf returns the command that has work left for the resource. A record can lack names, so the default is the
// newest.
func (c repeatable) recordOf(v *Context) (schema.UnfinishedCommand, bool) {
	newest, exists := c.link.Lookup(v.Tree)
	for _, record := range newest.All() {
		if slices.Contains(record.Resources, string(v.Resource())) {
			return record, true
		}
	}
	return newest, exists
}

// covers reports whether recorded arguments are known, and do not limit their command to another resource.
func covers(args []string, r symlinktree.Resource) bool {
	only := optionValue(args, "--resource")
	if only == "" {
		return len(args) > 0
	}
	return only == string(r) || strings.HasPrefix(only, string(r)+".")
}

// optionValue returns the word after an option; "" if there is none.
func optionValue(args []string, option string) string {
	i := slices.Index(args, option)
	if i < 0 || i+1 == len(args) {
		return ""
	}
	return args[i+1]
}

// findUnfinishedCommands reports an apply or a restore --all that has failed or was interrupted, while its work is
// still missing.
func findUnfinishedCommands(x *finder) {
	if x.Host != x.Node {
		return
	}
	for _, c := range []repeatable{applyCommand, restoreCommand} {
		for _, record := range c.link.Get(x.Tree).All() {
			if !record.Failed && c.runs(x.Context) {
				continue
			}
			record.Resources = c.left(x.Tree, record)
			if len(record.Resources) == 0 {
				continue
			}
			x.Add(condCommandUnfinished, c.link.Path, "verb", c.verb, "end", describeEnd(record), "link", c.link.Path,
				"command", c.line(record.Args), "on", record.Host)
		}
	}
}

// describeEnd tells how a command has ended, and names some of the resources that it has left.
func describeEnd(record schema.UnfinishedCommand) string {
	text := "was interrupted"
	if record.Failed {
		text = "has failed"
	}
	names := lists.Filter(record.Resources, func(name string) bool { return name != desired.WholeCluster })
	if len(names) > maxPolicyNames {
		names = append(names[:maxPolicyNames], "and others")
	}
	if len(names) > 0 {
		text += ", and leaves work for " + strings.Join(names, ", ")
	}
	return text
}

// findUnconfigured reports a resource whose command has ended before it had set all settings.
func findUnconfigured(x *finder) {
	link := schema.Unconfigured.Of(x.Res)
	verb, unconfigured := link.Lookup(x.Tree)
	if !unconfigured {
		return
	}
	if _, incomplete := schema.CloneOf(x.Tree, x.Res); incomplete {
		return // findRestore advises the whole command
	}
	mayRun := x.Age(x.Stamp(link.Path)) < schema.UnfinishedLife
	command := repeatedCreation(x)
	on := cmp.Or(x.Designated(), x.Host)
	for _, c := range []repeatable{applyCommand, restoreCommand} {
		if c.verb != verb {
			continue
		}
		record, exists := c.recordOf(x.Context)
		if !covers(record.Args, x.Res) {
			record.Args = nil
		}
		command = c.line(record.Args)
		if exists {
			mayRun = !record.Failed && c.runs(x.Context)
			on = record.Host
		}
	}
	if !mayRun {
		x.Add(condSettingsUnfinished, link.Path, "verb", verb, "command", command, "on", on)
	}
}

// repeatedCreation returns the create-resource that the primary accepts as a repetition.
func repeatedCreation(x *finder) string {
	t, r := x.Tree, x.Res
	if schema.Placed.Of(r).Get(t).Creator == "" {
		disk := cmp.Or(schema.Disk.Of(r, x.Designated()).Get(t), "DISK")
		return fmt.Sprintf("marsadm create-resource %s %s", r, input.ShellWord(disk))
	}
	policy := pool.PolicyOf(t, r)
	args := []string{"--size", input.FormatSize(desired.SizesOf(t, r)[volume.First]), "--copies", fmt.Sprint(policy.Copies)}
	if policy.Pool != "" {
		args = append(args, "--pool", policy.Pool)
	}
	if policy.Spread != "" {
		args = append(args, "--spread", policy.Spread)
	}
	return fmt.Sprintf("marsadm create-resource %s %s", r, input.ShellWords(args...))
}
