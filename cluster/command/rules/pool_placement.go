package rules

import (
	"fmt"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// This file has the rules by which commands place replicas in pools, and release them.

// PoolHint is the hint for a lack of space in pools.
const PoolHint = "marsadm status shows the pools; the setting pools of marsd offers one"

// Offers returns all pools. Those of unreachable nodes have that as their problem.
func Offers(c *status.Context) []pool.Offer {
	offers := pool.Offers(c.Tree)
	for i, o := range offers {
		if c.Silent(o.Host) {
			offers[i].Problem = "the node does not answer"
		}
	}
	return offers
}

// CheckRequest returns an error for a request that no pools could satisfy.
func CheckRequest(t symlinktree.Reader, q pool.Request) error {
	switch {
	case q.Size <= MinDisk:
		return refusal.Usage("%d bytes are too few for a resource: more than %d are needed", q.Size, MinDisk)
	case !slices.Contains([]int64{0, 512, 1024, 2048, 4096}, q.Block):
		return refusal.Usage("the block size %d is none of 512, 1024, 2048 and 4096", q.Block)
	case q.Copies < 1:
		return refusal.Usage("a resource needs at least one copy")
	case q.Copies < len(q.Nodes):
		return refusal.Usage("%d nodes are named, but the number of copies is %d", len(q.Nodes), q.Copies)
	}
	for i, host := range q.Nodes {
		if slices.Contains(q.Nodes[:i], host) {
			return refusal.Usage("node %s is named twice", host)
		}
		if err := CheckKnownHost(t, host); err != nil {
			return err
		}
	}
	return CheckSize(q.Size)
}

// CheckKnownHost refuses a name that no node of the cluster has.
func CheckKnownHost(t symlinktree.Reader, host string) error {
	if hosts := symlinktree.Hosts(t); !slices.Contains(hosts, host) {
		return refusal.NotFound.New("hosts of this cluster: "+Words(hosts), "no host %q in the cluster", host)
	}
	return nil
}

// ChooseReplicas returns new replicas for a request, or refuses. newID returns their IDs.
func ChooseReplicas(offers []pool.Offer, q pool.Request, newID func() string) (list []schema.PlacedReplica, err error) {
	chosen, err := pool.Choose(offers, q)
	if err != nil {
		return nil, refusal.NoSpace.New(PoolHint, "%v", err)
	}
	for _, o := range chosen {
		list = append(list, schema.PlacedReplica{Host: o.Host, Pool: o.Name, ID: newID()})
	}
	return list, nil
}

// NewPlacement returns the placement of a new resource, or refuses.
func NewPlacement(t symlinktree.Reader, r symlinktree.Resource, q pool.Request,
	replicas []schema.PlacedReplica) (schema.Placement, error) {
	p := schema.Placement{Size: q.Size, Block: q.Block, Creator: replicas[0].ID, Pool: q.Pool, Spread: q.Spread, Replicas: replicas}
	p.FirstLog = firstLog(schema.MaxNr.Of(r).Get(t))
	if p.FirstLog == 0 {
		return p, refusal.New("use another name", "its log numbers are used up")
	}
	return p, nil
}

// CheckPlacementText refuses a placement that its link could not hold after all hosts have left.
func CheckPlacementText(r symlinktree.Resource, p schema.Placement) error {
	if _, text := schema.Placed.Of(r).To(p); len(text)+len(p.Replicas)*len(`,"left":true`) > symlinktree.MaxNewValue {
		return refusal.New("use fewer copies", "the names of %d replicas do not fit into one link", len(p.Replicas))
	}
	return nil
}

// PlacedSize returns the size of the first volume of a placed resource, also before it is created.
func PlacedSize(t symlinktree.Reader, r symlinktree.Resource) int64 {
	return max(schema.Layout.Of(r).Get(t).SizeOf(volume.First), schema.Placed.Of(r).Get(t).Size)
}

// HostsOf returns the hosts of replicas.
func HostsOf(replicas []schema.PlacedReplica) []string {
	return lists.Map(replicas, func(replica schema.PlacedReplica) string { return replica.Host })
}

// planReleaseDisks asks the host of a replica to delete the disks with a key.
func planReleaseDisks(r symlinktree.Resource, replica schema.PlacedReplica, key string) change.Op {
	return change.Set(schema.Release.Of(r, key).To(schema.ReleasedDisks{Host: replica.Host, Pool: replica.Pool}))
}

// PlanUnplace releases all replicas, applies between, and then deletes the placement, which makes the releases count.
func PlanUnplace(t symlinktree.Reader, r symlinktree.Resource, between []change.Op) (batch []change.Op) {
	link := schema.Placed.Of(r)
	p := link.Get(t)
	for _, replica := range p.Replicas {
		if schema.Address.Of(replica.Host).Exists(t) {
			batch = append(batch, planReleaseDisks(r, replica, replica.ID))
		}
	}
	if schema.MaxNr.Of(r).Get(t) < int64(p.FirstLog) { // a node may be creating that log
		batch = append(batch, change.Set(schema.MaxNr.Of(r).To(int64(p.FirstLog))))
	}
	batch = append(batch, slices.DeleteFunc(between, func(o change.Op) bool { return o.Path == link.Path })...)
	return append(batch, change.Delete(link.Path))
}

// CheckDeletePlaced refuses to delete a placed resource that has more than unprotected replicas in pools.
func CheckDeletePlaced(t symlinktree.Reader, r symlinktree.Resource) error {
	p := schema.Placed.Of(r).Get(t)
	for _, host := range status.Peers(t, string(r)) {
		if err := CheckUnprotected(t, r, host, "delete its replica"); err != nil {
			return err
		}
		if replica, placed := p.On(host); !placed || (schema.Disk.Of(r, host).Exists(t) && !pool.Joined(t, r, replica)) {
			hint := fmt.Sprintf("on %s: marsadm down %s; marsadm leave-resource %[2]s; or --force", host, r)
			if !schema.Disk.Of(r, host).Exists(t) {
				hint = fmt.Sprintf("on %s: marsadm deactivate-guest %s; or --force", host, r)
			}
			return refusal.InUse.New(hint, "it is still in use by %s, which has no pool disk for it", host)
		}
	}
	return nil
}

// PlanLeft notes in the placement that host does not join again. Its disks stay.
func PlanLeft(t symlinktree.Reader, r symlinktree.Resource, host string) []change.Op {
	p := schema.Placed.Of(r).Get(t)
	for i, replica := range p.Replicas {
		if replica.Host == host && !replica.Left {
			p.Replicas[i].Left = true
			return []change.Op{change.Set(schema.Placed.Of(r).To(p))}
		}
	}
	return nil
}

// PlanForgetReleases deletes the releases for hosts that have left the cluster.
func PlanForgetReleases(t symlinktree.Reader, r symlinktree.Resource) (batch []change.Op) {
	for _, order := range pool.Releases(t, r) {
		if schema.Address.Of(order.Host).Read(t).Deleted {
			batch = append(batch, change.Delete(schema.Release.Of(r, order.Key).Path))
		}
	}
	return batch
}
