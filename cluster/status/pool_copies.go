package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/model/exclusion"
	"mars/cluster/model/loss"
	"mars/cluster/model/pool"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// findCopies reports a number or a spread of healthy copies that differs from the policy. A drained node may be off.
func findCopies(x *finder, report *CopiesReport) {
	if report == nil || report.Wanted <= 0 || beingCreated(x) {
		return
	}
	census := CensusOf(x.Tree, x.Res, report)
	link := schema.WantedCopies.Of(x.Res).Path
	findStalled(x, census)
	sound := census.In(pool.Sound)
	values := []string{"count", fmt.Sprint(len(sound)), "wanted", fmt.Sprint(census.Copies), "label", census.Spread}
	expected := slices.Concat(sound, lists.Filter(census.In(pool.Silent), func(c pool.Copy) bool { return x.MayBeOff(c.Host) }))
	switch {
	case len(expected) < census.Copies:
		x.Add(CondCopiesMissing, link, append(values, howToAdd(x, census)...)...)
	case pool.Domains(expected) < census.Copies:
		x.Add(CondCopiesNotSpread, link, append(values, howToAdd(x, census)...)...)
	case len(sound) > census.Copies && census.Exact && !slices.ContainsFunc(exclusion.Running(x.Tree, x.Res), isMove):
		host, command := surplus(x, census), "marsadm down "+string(x.Res)+"; marsadm leave-resource "+string(x.Res)
		if host == "" {
			host, command = x.OrderingHost(x.Host, x.Members), fmt.Sprintf("marsadm set-copies %s %d", x.Res, len(sound))
		}
		x.Add(CondCopiesSurplus, link, append(values, "on", host, "command", command)...)
	}
}

// findStalled reports the new copies that make no progress.
func findStalled(x *finder, census pool.Census) {
	t, r := x.Tree, x.Res
	for _, c := range census.List {
		if replica, _ := schema.Placed.Of(r).Get(t).On(c.Host); pool.Stalled(t, r, replica) {
			x.Add(condCopyStalled, schema.Overdue.Of(r, c.Host).Path, "member", c.Host)
		}
	}
}

func isMove(op exclusion.Operation) bool { return op.Kind == exclusion.Move }

// creationLimit is how long the first replicas can take to open their disks.
const creationLimit = time.Hour

// beingCreated reports whether one of the first replicas is about to open its disk.
func beingCreated(x *finder) bool {
	if x.Age(x.Stamp(schema.Placed.Of(x.Res).Path)) > creationLimit {
		return false
	}
	return slices.ContainsFunc(pool.Replicas(x.Tree, x.Res), func(r schema.PlacedReplica) bool {
		if r.Added || x.is(schema.IsAttached, r.Host) {
			return false
		}
		state, _ := copyState(x.Context, r.Host, r)
		return state == pool.Arriving
	})
}

// howToAdd returns the values that tell what restores the copies.
func howToAdd(x *finder, census pool.Census) []string {
	t := x.Tree
	states := lists.Map(census.In(pool.Arriving, pool.Impaired, pool.Silent, pool.Failed), func(c pool.Copy) string {
		return fmt.Sprintf("; %s is %s", c.Host, copyStateText(c.State))
	})
	offers := slices.DeleteFunc(pool.Offers(t), func(o pool.Offer) bool { return x.Silent(o.Host) })
	_, noPool := pool.Choose(offers, pool.FurtherReplica(t, x.Res, offers, pool.Labels(census.Counted(0))))
	hint, command := "", "marsadm view "+string(x.Res)
	switch primary := x.Designated(); {
	case census.Missing(0) == 0:
		hint = "The present replicas suffice once they are healthy. The action shows their states"
	case noPool != nil:
		hint = "No replica can be added (" + noPool.Error() + "). The action shows the states of the present ones"
	case x.Silent(primary) || !x.is(schema.IsPrimary, primary):
		hint = "A new replica needs a primary. The action shows whether there is one"
	case exclusion.Check(t, x.Res, exclusion.Move, isMove) != nil:
		hint = "A new replica has to wait for a running operation. The action shows the states of the present ones"
	default:
		hint, command = "The action adds a replica", fmt.Sprintf("marsadm set-copies %s %d", x.Res, census.Copies)
		if census.ReplaceAfter > 0 && !pool.HearsHalf(t, x.Silent) {
			hint += ". marsd adds none while most nodes of the cluster are unreachable"
		} else if census.ReplaceAfter > 0 && len(pool.StalledHosts(t, x.Res)) < pool.MaxStalled {
			hint += ", as marsd does after " + input.FormatDuration(time.Duration(census.ReplaceAfter)*time.Second)
		}
	}
	return []string{"states", strings.Join(states, ""), "hint", hint, "command", command, "on", x.OrderingHost(x.Host, x.Members)}
}

// surplus returns the secondary with the oldest replica that can leave without a loss; "" if there is none. After a
// replacement that is the member that has returned.
func surplus(x *finder, census pool.Census) string {
	t := x.Tree
	r := x.Res
	sound := census.In(pool.Sound)
	placed := schema.Placed.Of(r).Get(t).Replicas
	age := func(c pool.Copy) int {
		return slices.IndexFunc(placed, func(p schema.PlacedReplica) bool { return p.Host == c.Host })
	}
	slices.SortStableFunc(sound, func(a, b pool.Copy) int { return age(a) - age(b) })
	for _, c := range sound {
		lost := loss.Of(t, r, loss.Step{Hosts: []string{c.Host}, Destroys: loss.Everything}, x.Real)
		primary := c.Host == x.Designated() || x.is(schema.IsPrimary, c.Host)
		mustStay := primary || x.is(schema.Protected, c.Host)
		if !mustStay && census.Spare(c.Host) && len(lost) == 0 {
			return c.Host
		}
	}
	return ""
}
