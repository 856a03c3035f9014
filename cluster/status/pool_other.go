package status

import (
	"fmt"
	"slices"

	"mars/cluster/model/loss"
	"mars/cluster/model/pool"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// findOtherPools explains that copies are not in the pool of the policy. It names one at a time, because each move
// frees a node for the next one. report can be nil.
func findOtherPools(x *finder, report *CopiesReport) {
	if report == nil || report.Pool == "" {
		return
	}
	misplaced := lists.Filter(pool.Replicas(x.Tree, x.Res), func(r schema.PlacedReplica) bool { return r.Pool != report.Pool })
	if len(misplaced) == 0 {
		return
	}
	isSecondary := func(r schema.PlacedReplica) bool { return r.Host != x.Designated() }
	next := misplaced[max(0, slices.IndexFunc(misplaced, isSecondary))]
	hint, command, on := howToChangePool(x, CensusOf(x.Tree, x.Res, report), next.Host)
	x.Add(condCopyInOtherPool, schema.WantedCopies.Of(x.Res).Path, "member", next.Host, "pool", next.Pool, "wanted", report.Pool,
		"hint", hint, "command", command, "on", on)
}

// howToChangePool returns the next step that brings the copy of a host into the pool of the policy.
func howToChangePool(x *finder, census pool.Census, host string) (hint, command, on string) {
	t, r := x.Tree, x.Res
	others := lists.Filter(census.Counted(0), func(c pool.Copy) bool { return c.Host != host })
	offers := slices.DeleteFunc(pool.Offers(t), func(o pool.Offer) bool { return x.Silent(o.Host) })
	request := pool.FurtherReplica(t, r, offers, pool.Labels(others))
	_, noSpare := pool.Choose(offers, request)
	own, offered := pool.OfferOf(t, host, census.Pool)
	hasRoom := offered && own.Problem == "" && own.Free >= request.Size
	allSound := len(census.In(pool.Sound)) == len(census.List)
	moves := slices.ContainsFunc(pool.Replicas(t, r), func(p schema.PlacedReplica) bool { return p.Replaces != "" })
	switch {
	case !allSound || moves:
		return "It can move when all copies are healthy, and no other one moves", "", ""
	case noSpare == nil:
		return "The action moves it to another node", fmt.Sprintf("marsadm move %s %s", r, input.ShellWord(host)), host
	case !hasRoom || len(others) == 0:
		return "A move needs a further node with room in that pool", "", ""
	case host == x.Designated():
		return "No node is free for a move, so the primary has to hand over first", "marsadm primary " + string(r), others[0].Host
	}
	hint = "No node is free for a move, so the action makes the copy again, and the resource lacks it meanwhile"
	if lost := loss.Of(t, r, loss.Step{Hosts: []string{host}, Destroys: loss.Everything}, x.Real); len(lost) > 0 {
		hint += ". That loses " + lost.String()
	}
	const rejoin = "marsadm down %s; marsadm leave-resource %[1]s; marsadm join-resource %[1]s --pool %s"
	return hint, fmt.Sprintf(rejoin, r, input.ShellWord(census.Pool)), host
}
