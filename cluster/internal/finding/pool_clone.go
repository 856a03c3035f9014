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
	r, command := order.Restore, fmt.Sprintf("marsadm restore %s --as %s", input.ShellWord(order.Source), x.Res)
	for _, option := range [][2]string{{"resource", r.Resource}, {"branch", r.Branch}, {"at", order.Moment},
		{"stored-before", r.StoredBefore}, {"key", r.KeyFile}, {"credentials", r.CredentialsFile}} {
		if option[1] != "" {
			command += fmt.Sprintf(" --%s %s", option[0], input.ShellWord(option[1]))
		}
	}
	x.Add("restore-incomplete", link, "member", host, "source", order.Source, "command", command)
}
