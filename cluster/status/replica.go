package status

import (
	"cmp"
	"slices"
	"strings"

	"mars/cluster/model/membership"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// replicaConditions is the part of Conditions about unfinished commands that create, join, leave or delete.
var replicaConditions table

// The conditions of replicaConditions.
var (
	condCreateUnfinished = replicaConditions.add("create-unfinished", Warning, "",
		"the creation of the resource on {member} has not finished",
		"the resource has no device. The action completes the creation; marsadm delete-resource {res} cancels it",
		"marsadm create-resource {res} {disks}", "{member}")
	condJoinUnfinished = replicaConditions.add("join-unfinished", Warning, "", "{member} has not finished joining the resource",
		"{member} replicates nothing. The action completes the join; marsadm leave-resource {res} cancels it",
		"marsadm join-resource {res} {disks}", "{member}")
	condLeaveUnfinished = replicaConditions.add("leave-unfinished", Warning, "",
		"{member} has not finished leaving the resource", "{hint}", "{command}", "{on}")
	condDeleteUnfinished = replicaConditions.add("delete-unfinished", Warning, "",
		"the deletion of the resource has not finished", "{hint}", "{command}", "{on}")
	condFormerDeviceOpen = replicaConditions.add("former-device-open", Warning, "",
		"a client on {host} has the device of a former replica of {former} open",
		"nothing replicates its writes, and {host} cannot create or join {former} until the client has closed the device",
		"umount /dev/mars/{former}", "{host}")
)

// findEndedMemberships reports the open devices of ended memberships.
func findEndedMemberships(x *finder) {
	link := schema.FormerDevices.Of(x.Host)
	for _, res := range link.Get(x.Tree) {
		if symlinktree.ValidName(res) == nil && x.Alive(x.Host) {
			x.Add(condFormerDeviceOpen, link.Path, "former", res)
		}
	}
}

// findUnfinished reports the unfinished commands of the resource. It returns true if one of them explains the whole
// state of the host, so that other conditions would mislead.
func findUnfinished(x *finder) (explained bool) {
	for _, end := range membership.Ends(x.Tree, x.Res) {
		switch {
		case end.State == membership.Obsolete:
		case end.Host == "":
			findDeletion(x, end)
			return true
		default:
			findLeave(x, end)
			if end.Host == x.Host && end.State == membership.Decided {
				explained = true
			}
		}
	}
	for _, host := range membership.Beginners(x.Tree, x.Res) {
		if placed, ok := schema.Placed.Of(x.Res).Get(x.Tree).On(host); ok && !placed.Left { // marsd begins it
			continue
		}
		m := schema.MemberID.Of(x.Res, host).Get(x.Tree)
		condition := condJoinUnfinished
		if m.Command == schema.CreateCommand {
			condition = condCreateUnfinished
		}
		f := x.Add(condition, schema.MemberID.Of(x.Res, host).Path, "member", host, "disks", diskWords(x, m.Args))
		creates := m.Command == schema.CreateCommand
		if creates && membership.Overtaken(x.Tree, x.Res, host) {
			creates = false
			f.Effect = "another node has created it meanwhile. The action cancels this creation"
			f.Action = "marsadm leave-resource " + string(x.Res)
		} else if !creates && lacksSource(x, host) {
			f.Effect = "it has no primary to copy from. The action cancels the join; with a primary, the repeated join-resource completes it"
			f.Action = "marsadm leave-resource " + string(x.Res)
		}
		explained = explained || host == x.Host || creates
	}
	return explained
}

// lacksSource reports whether the join of host has to start over, and no member is designated as primary.
func lacksSource(x *finder, host string) bool {
	opens := schema.Replay.Of(x.Res, host).Exists(x.Tree) && schema.Attach.Of(x.Res, host).Get(x.Tree)
	return !opens && schema.Primary.Of(x.Res).Is(x.Tree, symlinktree.NoHost)
}

// diskWords returns the arguments of an unfinished command for the volumes that the resource has now.
func diskWords(x *finder, args []string) string {
	words := lists.Filter(args, func(arg string) bool { return strings.HasPrefix(arg, "/") || !strings.Contains(arg, "=") })
	text := cmp.Or(input.ShellWords(words...), "DISK")
	for _, v := range schema.Layout.Of(x.Res).Get(x.Tree).Volumes() {
		if i := slices.IndexFunc(args, func(arg string) bool { return strings.HasPrefix(arg, v.Name+"=") }); i >= 0 {
			text += " " + input.ShellWord(args[i])
		} else if v.Name != volume.First {
			text += " " + v.Name + "=DISK"
		}
	}
	return text
}

// findDeletion advises the command that loses nothing.
func findDeletion(x *finder, end membership.End) {
	res := string(x.Res)
	hint := "it cannot be cancelled any more. marsd on " + end.Node + " completes it, and so does the action"
	command := "delete-resource"
	on := end.Node
	if members := symlinktree.Members(x.Tree, x.Res); end.State == membership.Announced && len(members) > 0 {
		hint = "nothing is deleted yet, but disks can be closed. The action cancels the deletion; repeat delete-resource to complete it"
		command = "up"
		on = cmp.Or(strings.Join(end.Detached, ", "), members[0])
	} else if end.State == membership.Announced {
		hint = "the action completes the deletion"
	}
	x.Add(condDeleteUnfinished, end.Link.Path, "hint", hint, "command", "marsadm "+command+" "+res, "on", on, "member", end.Node)
}

func findLeave(x *finder, end membership.End) {
	hint, command := "it is no longer a member. The action deletes its remaining links and logs", "marsadm leave-resource "+string(x.Res)
	if end.State == membership.Announced && schema.Disk.Of(x.Res, end.Host).Exists(x.Tree) {
		hint, command = "it is still a member. The action cancels the removal; repeat leave-resource to complete it", "marsadm up "+string(x.Res)
	}
	if end.Node != end.Host {
		command += " --host=" + input.ShellWord(end.Host)
	}
	x.Add(condLeaveUnfinished, end.Link.Path, "hint", hint, "command", command, "on", end.Node, "member", end.Host)
}
