package finding

import (
	"cmp"
	"fmt"

	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// findClone reports an incomplete clone. Its command runs as long as its temporary snapshot exists.
func findClone(x *Finder) {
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
		x.Add("clone-running", link, "member", host, "source", order.Source)
		return
	}
	command := fmt.Sprintf("marsadm clone %s %s", input.ShellWord(order.Source), x.Res)
	if order.Moment != "" {
		command += " --at " + input.ShellWord(order.Moment)
	}
	x.Add("clone-incomplete", link, "member", host, "source", order.Source, "command", command)
}

// findRestore reports an incomplete restore. Its command runs as long as marsd on host has its feed.
func findRestore(x *Finder, order schema.CloneOrder, link, host string) {
	if feed, ok := schema.Feed.Of(x.Res, host).Lookup(x.Tree); ok && feed.Token == order.Token && !x.Silent(host) {
		x.Add("restore-running", link, "member", host, "source", order.Source)
		return
	}
	options := RestoreOptions(order)
	if schema.OriginOf(x.Tree, x.Res).Rehearsal {
		options = append(options, "--rehearsal")
	}
	command := "marsadm restore " + input.ShellWords(append([]string{order.Source, "--as", string(x.Res)}, options...)...)
	if schema.Unconfigured.Of(x.Res).Is(x.Tree, restoreCommand.verb) { // --as would leave out the settings and the other resources
		args := append([]string{order.Source}, options...)
		if record := restoreCommand.link.Get(x.Tree); record.Host == host && covers(record.Args, x.Res) {
			args = record.Args
		}
		command = restoreCommand.line(args)
	}
	x.Add("restore-incomplete", link, "member", host, "source", order.Source, "command", command)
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
