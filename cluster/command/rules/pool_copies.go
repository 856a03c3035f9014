package rules

import (
	"slices"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file plans the replicas that a resource lacks. The plans only add: they change no role, and release no disk.

// maxCopies is the most copies that can be asked for. The link of the placement has room for about as many.
const maxCopies = 8

// MaxReplacements is how many replicas for missing copies a node receives at a time, and how many its marsd requests.
const MaxReplacements = 2

// CensusOf returns the copies of the resource of c.
func CensusOf(c *status.Context) pool.Census {
	return status.CensusOf(c.Tree, c.Resource(), c.Copies())
}

// CheckPolicy returns an error for a policy that makes no sense.
func CheckPolicy(policy schema.CopyPolicy) error {
	if policy.Copies < 1 || policy.Copies > maxCopies {
		return refusal.Usage("the number of copies is %d, and has to be from 1 to %d", policy.Copies, maxCopies)
	}
	if policy.ReplaceAfter < 0 || len(policy.Pool)+len(policy.Spread) > symlinktree.MaxNewValue/8 {
		return refusal.Usage("the time before a replacement is negative, or the name of the pool or label is too long")
	}
	return nil
}

// CheckPolicyPools refuses the name of a pool or of a label that no pool has.
func CheckPolicyPools(t symlinktree.Reader, policy schema.CopyPolicy) error {
	named := slices.DeleteFunc(pool.Offers(t), func(o pool.Offer) bool { return policy.Pool != "" && o.Name != policy.Pool })
	switch {
	case policy.Pool != "" && len(named) == 0:
		return refusal.NotFound.New(PoolHint, "no node has a pool %q", policy.Pool)
	case policy.Spread != "" && !slices.ContainsFunc(named, func(o pool.Offer) bool { return input.Lookup(o.Labels, policy.Spread) != "" }):
		return refusal.NotFound.New(PoolHint, "no pool has the label %q", policy.Spread)
	}
	return nil
}

// PlanCopies returns the placement with up to limit new replicas, for the copies that have been away for the grace
// period. added are these replicas. The error tells why a further one is not possible; the other results are valid with
// it.
func PlanCopies(c status.Context, timeout time.Duration, limit int, newID func() string) (
	p schema.Placement, added []schema.PlacedReplica, err error,
) {
	base, r := c.Tree, c.Resource()
	p = schema.Placed.Of(r).Get(base)
	p.Replicas = slices.DeleteFunc(p.Replicas, func(x schema.PlacedReplica) bool { // else each removed node would keep an entry
		return !schema.Address.Of(x.Host).Exists(base) && !schema.Disk.Of(r, x.Host).Exists(base)
	})
	for len(added) < limit {
		c.Tree = change.After(base, change.Set(schema.Placed.Of(r).To(p)))
		census := CensusOf(&c)
		if census.Missing(timeout) == 0 {
			break
		}
		if primary := c.Designated(); primary != "" && c.Silent(primary) {
			return p, added, refusal.New("marsadm why "+c.Res, "its primary %s does not answer", primary)
		}
		if stalled := pool.StalledHosts(base, r); timeout > 0 && len(stalled) >= pool.MaxStalled {
			return p, added, refusal.New("marsadm why "+c.Res, "its new copies on %s make no progress", Words(stalled))
		}
		// The new replica gets the retention of the one that it replaces, or else that of the primary.
		old := unreplaced(p, census, timeout)
		models := slices.Concat([]string{old}, pool.Hosts(census.In(pool.Silent, pool.Failed)), []string{c.Designated()})
		replica := schema.PlacedReplica{Queued: true, Inherits: old, Retention: retentionOf(base, r, models...)}
		offers := Offers(&c)
		q := pool.FurtherReplica(c.Tree, r, offers, pool.Labels(census.Counted(timeout)))
		// A node that has left the resource, or on which a replacement stalls, is the last choice.
		fresh := slices.DeleteFunc(slices.Clone(offers), func(o pool.Offer) bool {
			_, placed := p.On(o.Host)
			return placed || o.Problem != "" || hasStalled(base, o.Host)
		})
		if _, err := pool.Choose(fresh, q); err == nil {
			offers = fresh
		}
		next, err := addReplica(c.Tree, r, offers, q, replica, newID)
		if err != nil {
			return p, added, err
		}
		p, added = next, append(added, next.Replicas[len(next.Replicas)-1])
	}
	return p, added, nil
}

// hasStalled reports whether a replacement of any resource stalls on host.
func hasStalled(t symlinktree.Reader, host string) bool {
	return slices.ContainsFunc(symlinktree.Resources(t), func(r symlinktree.Resource) bool {
		return schema.Overdue.Of(r, host).Get(t).Stalled != ""
	})
}

// mayReplace reports whether marsd of this node decides about copies that are away. Only the primary does, and only when it
// has heard half of the cluster for the whole time of replace-after: before that, it cannot tell that the other node was away.
func mayReplace(c *status.Context, heardHalfFor time.Duration) bool {
	timeout := pool.GracePeriod(c.Tree, c.Resource())
	return timeout > 0 && mayJudge(c, heardHalfFor, timeout)
}

// mayJudge reports whether this node is the primary, and has heard half of the cluster for the given duration.
func mayJudge(c *status.Context, heardHalfFor, span time.Duration) bool {
	return heardHalfFor >= span && pool.HearsHalf(c.Tree, c.Silent) && Serves(c.Tree, c.Resource(), c.Node)
}

// PlanReplacement plans the replicas with which marsd replaces missing copies.
func PlanReplacement(c *status.Context, heardHalfFor time.Duration, limit int, newID func() string) (
	schema.Placement, []schema.PlacedReplica, error,
) {
	if !mayReplace(c, heardHalfFor) {
		return schema.Placement{}, nil, nil
	}
	return PlanCopies(*c, pool.GracePeriod(c.Tree, c.Resource()), limit, newID)
}

// Replacements returns the hosts whose replicas for missing copies are pending. A replica that cannot make progress
// does not count.
func Replacements(c *status.Context) (hosts []string) {
	t, r := c.Tree, c.Resource()
	for _, x := range pool.Replicas(t, r) {
		if !x.Queued {
			continue
		}
		joined := pool.Joined(t, r, x)
		doneOrPaused := joined && (!NeedsSync(t, r, x.Host) || !schema.AllowSync.Of(r, x.Host).Get(t))
		if doneOrPaused || c.Silent(c.Designated()) {
			continue
		}
		if slices.Contains(pool.Hosts(CensusOf(c).In(pool.Arriving)), x.Host) {
			hosts = append(hosts, x.Host)
		}
	}
	return hosts
}
