package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/internal/admission/trust"
	"mars/cluster/internal/pool"
	"mars/cluster/internal/state/exclusion"
	"mars/cluster/internal/state/loss"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// copyConditions compare the copies with the wish. They do not explain why a replica is behind.
var copyConditions = []string{"copies-missing", "copies-not-spread", "copies-surplus"}

// copies reports a number or a spread of sound copies that differs from the wish.
func (x *finder) copies() {
	if x.r.Copies == nil || x.beingCreated() {
		return
	}
	census, link := x.c.census(), schema.WantedCopies.Of(x.res()).Path
	sound := census.In(pool.Sound)
	values := []string{"sound", fmt.Sprint(len(sound)), "wanted", fmt.Sprint(census.Copies), "label", census.Spread}
	moves := slices.ContainsFunc(x.r.Operations, isMove)
	switch {
	case len(sound) < census.Copies:
		x.add("copies-missing", link, append(values, x.howToAdd(census)...)...)
	case pool.Domains(sound) < census.Copies:
		x.add("copies-not-spread", link, append(values, x.howToAdd(census)...)...)
	case len(sound) > census.Copies && census.Exact && !moves:
		host, command := x.surplus(census), "marsadm down "+x.r.Resource+"; marsadm leave-resource "+x.r.Resource
		if host == "" {
			host, command = x.c.orderingHost(x.r.Host, x.r.Members), fmt.Sprintf("marsadm set-copies %s %d", x.r.Resource, len(sound))
		}
		x.add("copies-surplus", link, append(values, "on", host, "command", command)...)
	}
}

func isMove(op exclusion.Operation) bool { return op.Kind == exclusion.Move }

// beingCreated reports whether one of the first replicas is about to open its disk.
func (x *finder) beingCreated() bool {
	return slices.ContainsFunc(pool.Replicas(x.c.Tree, x.res()), func(r schema.PlacedReplica) bool {
		state, _ := x.c.copyState(r.Host, r)
		return !r.Added && state == pool.Arriving && !x.c.is(schema.IsAttached, r.Host)
	})
}

// howToAdd returns the values that tell what restores the copies.
func (x *finder) howToAdd(census pool.Census) []string {
	t := x.c.Tree
	var states []string
	for _, c := range census.In(pool.Arriving, pool.Impaired, pool.Silent, pool.Lost) {
		states = append(states, fmt.Sprintf("; %s is %s", c.Host, c.State))
	}
	offers := slices.DeleteFunc(pool.Offers(t), func(o pool.Offer) bool { return x.c.Silent(o.Host) })
	_, noPool := pool.Choose(offers, pool.FurtherReplica(t, x.res(), offers, pool.Labels(census.Counted(0))))
	hint, command := "", "marsadm view "+x.r.Resource
	switch primary := x.c.Designated(); {
	case census.Missing(0) == 0:
		hint = "The present replicas suffice when they are sound"
	case noPool != nil:
		hint = "No replica can be added: " + noPool.Error()
	case x.c.Silent(primary) || !x.c.is(schema.IsPrimary, primary):
		hint = "A new replica needs a primary"
	case exclusion.Check(t, x.res(), exclusion.Move, isMove) != nil:
		hint = "A new replica has to wait for a running operation"
	default:
		hint, command = "The action adds a replica", fmt.Sprintf("marsadm set-copies %s %d", x.r.Resource, census.Copies)
		if census.ReplaceAfter > 0 && !pool.HearsHalf(t, x.c.Silent) {
			hint += ". marsd adds none while most nodes of the cluster are silent"
		} else if census.ReplaceAfter > 0 {
			hint += ", as marsd does after " + input.FormatDuration(time.Duration(census.ReplaceAfter)*time.Second)
		}
	}
	return []string{"states", strings.Join(states, ""), "hint", hint, "command", command, "on", x.c.orderingHost(x.r.Host, x.r.Members)}
}

// surplus returns the secondary with the oldest replica that can leave without a loss; "" if there is none. After a
// replacement that is the member that has returned.
func (x *finder) surplus(census pool.Census) string {
	t, r, sound := x.c.Tree, x.res(), census.In(pool.Sound)
	placed := schema.Placed.Of(r).Get(t).Replicas
	age := func(c pool.Copy) int {
		return slices.IndexFunc(placed, func(p schema.PlacedReplica) bool { return p.Host == c.Host })
	}
	slices.SortStableFunc(sound, func(a, b pool.Copy) int { return age(a) - age(b) })
	for _, c := range sound {
		lost := loss.Of(t, r, loss.Step{Hosts: []string{c.Host}, Destroys: loss.Everything}, x.c.Real)
		if c.Host != x.c.Designated() && !x.c.is(schema.IsPrimary, c.Host) && !x.c.is(schema.Protected, c.Host) && census.Spare(c.Host) && len(lost) == 0 {
			return c.Host
		}
	}
	return ""
}

// unserved reports a resource of which no running member has a complete copy, unless a critical finding tells more.
func (x *finder) unserved() (found bool) {
	told := slices.ContainsFunc(x.findings, func(f Finding) bool { return f.Severity == Critical && !f.AboutDaemon() })
	if f := x.c.unserved(); f != nil && !told {
		x.findings, found = append(x.findings, *f), true
	}
	return found
}

func (c *Context) unserved() *Finding {
	t, r := c.Tree, c.Resource()
	members := slices.DeleteFunc(Members(t, c.Res), func(m string) bool { return trust.IsBackup(t, m) })
	serves := func(m string) bool {
		complete := hasUsableDisk(t, r, m) && AttachError(t, r, m) == "" || c.Lacking(m) != nil
		return c.awaitsFirstContact(m) || c.isNew(m) || !c.Silent(m) && (complete || c.is(schema.DeviceOn, m))
	}
	removed := len(pool.Replicas(t, r)) == 0 && pool.WishOf(t, r).Copies > 0
	blind := c.Silent(c.Node) || c.TreeFault(c.Node) != ""
	if blind || !schema.Size.Of(r).Exists(t) || slices.ContainsFunc(members, serves) || len(members) == 0 && !removed {
		return nil
	}
	f := c.newFinding(c.Node, "no-living-copy", schema.Primary.Of(r).Path, "members", words(members))
	return &f
}

// Unserved returns a finding for each resource that no running member can serve. It leaves out those whose findings the
// caller has.
func (c *Context) Unserved(reported []string) (list []Finding) {
	one, reported := *c, slices.Sorted(slices.Values(reported))
	for _, r := range symlinktree.Resources(c.Tree) {
		one.Res = string(r)
		if _, found := slices.BinarySearch(reported, one.Res); found {
			continue
		}
		if f := one.unserved(); f != nil {
			list = append(list, *f)
		}
	}
	return list
}
