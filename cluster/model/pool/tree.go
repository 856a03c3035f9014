package pool

import (
	"slices"

	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Offer is a pool as its node has published it.
type Offer struct {
	Host, Name string
	schema.PoolState
	Evacuated bool // see schema.Evacuated
	Drained   bool // see schema.Drained
}

// Room returns the real space that is left for the data of a further replica, in bytes.
func (o Offer) Room() int64 { return max(0, o.Backing-o.Reserve-o.Arriving) }

// Offers returns the pools of the members of the cluster, sorted by host and name.
func Offers(t symlinktree.Reader) (list []Offer) {
	for _, host := range symlinktree.Hosts(t) {
		list = append(list, OffersOf(t, host)...)
	}
	return list
}

// OffersOf returns the pools of one host.
func OffersOf(t symlinktree.Reader, host string) (list []Offer) {
	for at := range schema.Pool.Row.In(t.List(schema.HostStatusDir.Of(host).Path)) {
		if o, ok := OfferOf(t, host, at.Key); ok {
			list = append(list, o)
		}
	}
	return list
}

// SiteOf returns the label site of the pools of a host; "" if they have none.
func SiteOf(t symlinktree.Reader, host string) string {
	for _, o := range OffersOf(t, host) {
		if site := o.Labels["site"]; site != "" {
			return site
		}
	}
	return ""
}

// OfferOf returns one pool. Pools of backup nodes do not count, nor those that another release has published.
func OfferOf(t symlinktree.Reader, host, name string) (Offer, bool) {
	state, ok := schema.Pool.Of(host, name).Lookup(t)
	ok = ok && schema.Buildtag.Of(host).Is(t, state.Build) && trust.StandingOf(t, host) == trust.Member
	return Offer{host, name, state, schema.Evacuated.Of(host).Get(t), schema.Drained.Of(host).Get(t)}, ok
}

// Joined reports whether the host of a replica is a member with the disk of that replica.
func Joined(t schema.Reader, r symlinktree.Resource, replica schema.PlacedReplica) bool {
	name, ok := NameOf(schema.Disk.Of(r, replica.Host).Get(t))
	return ok && name == Name{Res: r, ID: replica.ID}
}

// IsMember reports whether host is a member with a replica in a pool.
func IsMember(t schema.Reader, r symlinktree.Resource, host string) bool {
	replica, placed := schema.Placed.Of(r).Get(t).On(host)
	return placed && Joined(t, r, replica)
}

// WasUsed reports whether the disks of a replica may have data. Left alone does not tell: an older marsadm does not
// set it, and of two simultaneous changes of the placement one is lost.
func WasUsed(t schema.Reader, r symlinktree.Resource, replica schema.PlacedReplica) bool {
	report, _ := Report(t, r, replica)
	return replica.Left || report.Used
}

// Replicas returns the replicas whose hosts have joined, or still have to.
func Replicas(t schema.Reader, r symlinktree.Resource) []schema.PlacedReplica {
	return slices.DeleteFunc(schema.Placed.Of(r).Get(t).Replicas, func(replica schema.PlacedReplica) bool {
		return !Joined(t, r, replica) && (WasUsed(t, r, replica) || schema.Disk.Of(r, replica.Host).Exists(t))
	})
}

// AllReplicas is Replicas with the members that have disks of their own.
func AllReplicas(t symlinktree.Reader, r symlinktree.Resource) []schema.PlacedReplica {
	all := Replicas(t, r)
	for _, m := range symlinktree.Members(t, r) {
		if !slices.ContainsFunc(all, func(x schema.PlacedReplica) bool { return x.Host == m }) {
			former, _ := schema.Placed.Of(r).Get(t).On(m)
			all = append(all, schema.PlacedReplica{Host: m, ID: former.ID})
		}
	}
	return all
}

// Report returns what the host of a replica has reported about it.
func Report(t schema.Reader, r symlinktree.Resource, replica schema.PlacedReplica) (schema.DiskReport, bool) {
	if report := schema.PoolReport.Of(r, replica.Host).Get(t); report.ID == replica.ID {
		return report, true
	}
	return schema.DiskReport{}, false
}

// Release is a request to delete the disks with a key.
type Release struct {
	Key string
	schema.ReleasedDisks
}

// Releases returns the pending requests to delete disks of a resource.
func Releases(t symlinktree.Reader, r symlinktree.Resource) (list []Release) {
	for at := range schema.Release.Row.In(t.List(schema.ResourceDefaultsDir.Of(r).Path)) {
		list = append(list, Release{at.Key, schema.Release.Of(r, at.Key).Get(t)})
	}
	return list
}

// NewVolume returns the request for the disks of a volume that the resource does not have yet.
func NewVolume(t schema.Reader, r symlinktree.Resource) (schema.OrderedDisk, bool) {
	order := schema.DiskOrder.Of(r).Get(t)
	return order, order.Start > 0 && order.Start == schema.Size.Of(r).Get(t)
}

// PolicyOf returns the desired state for the copies of a resource. It has no copies if none were asked for.
func PolicyOf(t schema.Reader, r symlinktree.Resource) schema.CopyPolicy {
	if policy, ok := schema.WantedCopies.Of(r).Lookup(t); ok {
		return policy
	}
	// Version 0.3 has recorded only the replicas. One that has left can have a successor, so it counts only up to the
	// default of two copies.
	p := schema.Placed.Of(r).Get(t)
	var present, all int
	for _, replica := range p.Replicas {
		if p.Creator != "" && replica.Replaces == "" {
			all++
			if !replica.Left {
				present++
			}
		}
	}
	return schema.CopyPolicy{Copies: max(present, min(all, 2)), Pool: p.Pool, Spread: p.Spread}
}

// DataOf returns how many bytes a new replica of a resource is known to need; 0 if no member has a sparse pool disk.
func DataOf(t symlinktree.Reader, r symlinktree.Resource) (bytes int64) {
	for _, replica := range Replicas(t, r) {
		bytes = max(bytes, schema.Allocated.Of(r, replica.Host).Get(t))
	}
	return bytes
}

// Removal returns the new replica of an unfinished move, and what the move removes. ok is false before that stage.
func Removal(t schema.Reader, r symlinktree.Resource) (to schema.PlacedReplica, end schema.MoveRemoval, ok bool) {
	end = schema.MoveEnd.Of(r).Get(t)
	for _, x := range schema.Placed.Of(r).Get(t).Replicas {
		if x.ID == end.Move && x.Replaces != "" && (end.Host == x.Host || end.Host == x.Replaces) {
			return x, end, true
		}
	}
	return to, schema.MoveRemoval{}, false
}
