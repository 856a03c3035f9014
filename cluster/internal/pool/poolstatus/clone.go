package poolstatus

import (
	"cmp"
	"fmt"

	"mars/cluster/internal/state/condition"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// findClone reports an incomplete clone. Its command runs as long as its temporary snapshot exists.
func findClone(x *condition.Finder) {
	order, incomplete := schema.CloneOf(x.Tree, x.Res)
	replicas := schema.Placed.Of(x.Res).Get(x.Tree).Replicas
	if !incomplete || len(replicas) == 0 {
		return
	}
	link, host := schema.Incomplete.Of(x.Res).Path, cmp.Or(x.Designated(), replicas[0].Host)
	if schema.Snapshot.Of(symlinktree.Resource(order.Source), host, order.Snapshot).Exists(x.Tree) && !x.Silent(host) {
		x.Add("clone-running", link, "member", host, "source", order.Source)
		return
	}
	command := fmt.Sprintf("marsadm clone %s %s", order.Source, x.Res)
	if order.Moment != "" {
		command += " --at " + order.Moment
	}
	x.Add("clone-incomplete", link, "member", host, "source", order.Source, "command", command)
}
