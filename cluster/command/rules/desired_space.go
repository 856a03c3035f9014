package rules

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/model/desired"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// RequestFor returns the request for a resource with these values.
func RequestFor(s desired.Spec, size int64) pool.Request {
	w := s.Copies
	return pool.Request{Size: size, Block: s.BlockSize, Copies: w.Copies, Pool: w.Pool, Spread: w.Spread, ReplaceAfter: w.ReplaceAfter}
}

// compareSizes adds the differences of the volumes.
func (p *desiredPlanner) compareSizes(g *Goal, sizes map[string]int64) {
	if _, given := g.Sizes[volume.First]; !given && len(sizes) == 0 {
		p.check(g.Name, "size", refusal.NotFound.New("add one, like size: 20G", "the resource does not exist, so it needs a size"))
	}
	all := maps.Clone(sizes) // the volumes that cluster.yaml lacks stay
	maps.Copy(all, g.Sizes)
	if err := volume.CheckNames(slices.Sorted(maps.Keys(all))); err != nil {
		p.check(g.Name, "volumes", refusal.New("marsadm list volumes "+p.Res, "with its present volumes, %v", err))
	}
	for _, name := range slices.Sorted(maps.Keys(g.Sizes)) {
		g.roundSize(name, sizes[name])
		old, size := sizes[name], g.Sizes[name]
		d := Difference{Key: desired.SizeKey(name), To: input.FormatSize(size)}
		if old > 0 {
			d.From = input.FormatSize(old)
		}
		switch {
		case size < old:
			p.check(g.Name, d.Key, refusal.New("write "+d.From, "it cannot shrink from %s to %s", d.From, d.To))
		case size == old && old > 0:
		case size <= MinDisk:
			p.check(g.Name, d.Key, refusal.Usage("%d bytes are too few; write a unit, as in 20G", size))
		case old == 0 && name != volume.First:
			p.check(g.Name, d.Key, checkDeviceName(g.Name, name))
			g.Differences = append(g.Differences, d)
		default:
			g.Differences = append(g.Differences, d)
		}
	}
}

// reserve takes space from the pools of replicas.
func (p *desiredPlanner) reserve(replicas []schema.PlacedReplica, size int64) {
	for _, replica := range replicas {
		link := schema.Pool.Of(replica.Host, replica.Pool)
		state := link.Get(p.Tree)
		state.Free = max(0, state.Free-size)
		p.pools[link.Path] = change.Set(link.To(state))
	}
	p.Tree = change.After(p.base, slices.Collect(maps.Values(p.pools))...)
}

// place chooses the members of a new resource. Its primary is the node with the fewest primary roles that has room.
func (p *desiredPlanner) place(g *Goal, want desired.Spec) (members []string) {
	fewerRoles := func(a, b string) int { return cmp.Compare(p.primaries[a], p.primaries[b]) }
	offers := Offers(&p.Context)
	q := RequestFor(want, g.total())
	q.Names = slices.AppendSeq([]string{p.Res}, maps.Keys(g.Sizes))
	q.Nodes = want.Failover.To
	if !p.check(g.Name, desired.AutoFailover.Name, CheckRequest(p.Tree, q)) {
		return nil
	}
	for i, o := range offers {
		if slices.Contains(p.silent, o.Host) {
			offers[i].Problem = "the node does not answer"
		}
	}
	var replicas []schema.PlacedReplica
	for _, first := range slices.SortedStableFunc(slices.Values(symlinktree.Hosts(p.Tree)), fewerRoles) {
		var err error
		q.Preferred = []string{first}
		if replicas, err = ChooseReplicas(offers, q, pool.NewID); err != nil {
			p.checkPlacement(g.Name, desired.Copies.Name, suggestNoSpread(offers, q, err))
			return nil
		}
		members = HostsOf(replicas)
		if slices.Contains(members, first) {
			break
		}
	}
	slices.SortStableFunc(members, fewerRoles)
	p.primaries[members[0]]++
	p.reserve(replicas, q.Size)
	q.Size = g.Sizes[volume.First]
	q.Format = g.Formats(volume.First)
	q.Preferred = members
	if len(q.Nodes) > 0 {
		q.Nodes = members
	}
	g.Request = &q
	return members
}

// suggestNoSpread replaces the hint of a refused placement if only the spread prevents it.
func suggestNoSpread(offers []pool.Offer, q pool.Request, err error) error {
	if refused, ok := errors.AsType[*refusal.Error](err); ok {
		q.Spread = ""
		if _, err := pool.Choose(offers, q); err == nil {
			refused.Hint = "give this resource fewer copies, or spread: off"
		}
	}
	return err
}

// extend checks the space for larger volumes and further copies, and returns the members with these.
func (p *desiredPlanner) extend(g *Goal, sizes map[string]int64, now, want desired.Spec) []string {
	r, replicas := g.Name, pool.Replicas(p.Tree, g.Name)
	if IsUnconfigured(p.Tree, r) && schema.Placed.Of(r).Get(p.Tree).Creator != "" {
		g.Request = new(RequestFor(now, sizes[volume.First]))
	}
	for _, name := range slices.Sorted(maps.Keys(g.Sizes)) {
		size := g.Sizes[name]
		if size <= sizes[name] {
			continue
		}
		var refused error
		if g.Request == nil { // an unconfigured resource gets its size with the request
			refused = p.checkGrowth(name, size)
		}
		p.checkNow(r, desired.SizeKey(name), refused)
		if refused == nil {
			p.reserve(replicas, size-sizes[name])
		}
	}
	if old, next := now.Copies, want.Copies; next.Copies > old.Copies || next.Pool != old.Pool || next.Spread != old.Spread {
		c := p.Context
		c.Tree = change.After(p.Tree, change.Set(schema.WantedCopies.Of(r).To(next)))
		_, added, err := PlanCopies(c, 0, next.Copies, pool.NewID)
		p.checkPlacement(r, desired.Copies.Name, err)
		p.reserve(added, max(g.total(), schema.Size.Of(r).Get(p.Tree)))
		replicas = append(replicas, added...)
	}
	return slices.Compact(slices.Sorted(slices.Values(append(HostsOf(replicas), symlinktree.Members(p.Tree, r)...))))
}

// checkGrowth refuses a larger or a new volume.
func (p *desiredPlanner) checkGrowth(name string, size int64) error {
	t, r := p.Tree, p.Resource()
	primary := schema.Primary.Of(r).Get(t)
	switch v, exists := schema.Layout.Of(r).Get(t).Find(name); {
	case !schema.Disk.Of(r, primary).Exists(t) || slices.Contains(p.silent, primary):
		return refusal.New("marsadm why "+p.Res, "it has no primary that answers")
	case !exists && !pool.IsMember(t, r, primary):
		return refusal.New(fmt.Sprintf("marsadm add-volume %s %s DISK", r, name), "the replica of its primary is in no pool")
	case !exists:
		return CheckRoom(t, r, p.silent, name, size)
	case schema.Placed.Of(r).Exists(t):
		if err := CheckRoom(t, r, p.silent, name, size); err != nil {
			return err
		}
		return CheckOtherDisks(t, r, v, size)
	}
	_, err := CheckResize(t, r, primary, name, size)
	return err
}
