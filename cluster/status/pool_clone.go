package status

import (
	"cmp"
	"fmt"
	"slices"

	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// findClone reports an incomplete clone. Its command runs as long as its temporary snapshot exists.
func findClone(x *finder) {
	order, incomplete := schema.CloneOf(x.Tree, x.Res)
	replicas := schema.Placed.Of(x.Res).Get(x.Tree).Replicas
	if !incomplete || len(replicas) == 0 {
		return
	}
	link, host := schema.Incomplete.Of(x.Res).Path, cmp.Or(x.Designated(), replicas[0].Host)
	if order.IsRestore() {
		findRestore(x, order, link, host)
		return
	}
	if schema.Snapshot.Of(symlinktree.Resource(order.Source), host, order.Snapshot).Exists(x.Tree) && !x.Silent(host) {
		x.Add(condCloneRunning, link, "member", host, "source", order.Source)
		return
	}
	command := fmt.Sprintf("marsadm clone %s %s", input.ShellWord(order.Source), x.Res)
	if order.Moment != "" {
		command += " --at " + input.ShellWord(order.Moment)
	}
	x.Add(condCloneIncomplete, link, "member", host, "source", order.Source, "command", command)
}

// findRestore reports an incomplete restore. Its command runs as long as marsd on host has its feed.
func findRestore(x *finder, order schema.CloneOrder, link, host string) {
	if feed, ok := schema.Feed.Of(x.Res, host).Lookup(x.Tree); ok && feed.Token == order.Token && !x.Silent(host) {
		x.Add(condRestoreRunning, link, "member", host, "source", order.Source)
		return
	}
	x.Add(condRestoreIncomplete, link, "member", host, "source", order.Source, "command", repeatedRestore(x.Context, order, host))
}

// repeatedRestore returns the command that completes a restore on its host.
func repeatedRestore(c *Context, order schema.CloneOrder, host string) string {
	options := RestoreOptions(order)
	if origin := schema.OriginOf(c.Tree, c.Resource()); origin != nil && origin.Rehearsal { // version 0.5 records no origin
		options = append(options, "--rehearsal")
	}
	if !schema.Unconfigured.Of(c.Resource()).Is(c.Tree, restoreCommand.verb) {
		return "marsadm restore " + input.ShellWords(append([]string{order.Source, "--as", string(c.Resource())}, options...)...)
	}
	// --as would leave out the settings and the other resources.
	if record, _ := restoreCommand.recordOf(c); record.Host == host && continuesRestore(c, record, order) {
		return restoreCommand.line(record.Args)
	}
	return restoreCommand.line(append([]string{order.Source}, options...))
}

// continuesRestore reports whether the last restore --all has the target, the recovery point and the secrets of a
// request. It can be a later command, which has failed for the lack of one.
func continuesRestore(c *Context, record schema.UnfinishedCommand, order schema.CloneOrder) bool {
	if !covers(record.Args, c.Resource()) {
		return false
	}
	target := record.Args[0]
	if symlinktree.ValidName(target) == nil {
		target = schema.Target.Of(record.Host, target).Get(c.Tree).Address
	}
	ordered := RestoreOptions(order)
	differs := func(option string) bool { return optionValue(record.Args, option) != optionValue(ordered, option) }
	return target == order.Source && !slices.ContainsFunc([]string{"--at", "--stored-before", "--key", "--credentials"}, differs)
}

// RestoreOptions returns the options that a repeated restore needs.
func RestoreOptions(order schema.CloneOrder) (words []string) {
	r := order.Restore
	for _, option := range [][2]string{{"resource", r.Resource}, {"branch", r.Branch}, {"at", order.Moment},
		{"stored-before", r.StoredBefore}, {"key", r.KeyFile}, {"credentials", r.CredentialsFile}} {
		if option[1] != "" {
			words = append(words, "--"+option[0], option[1])
		}
	}
	return words
}
