package web

import "mars/cluster/status"

// The metrics of the pools of this node. A pool that cannot be read has only the first one.
var (
	poolUp      = gauge("pool_up", "Whether marsd can read the pool.", "pool")
	poolLimit   = gauge("pool_limit_bytes", "Limit of the sizes of all disks in the pool.", "pool")
	poolUsed    = gauge("pool_used_bytes", "Sum of the sizes of the disks in the pool.", "pool")
	poolFree    = gauge("pool_free_bytes", "Space for further disks in the pool.", "pool")
	poolBacking = gauge("pool_backing_free_bytes", "Free space of the file system, volume group or thin pool.", "pool")
	poolDisks   = gauge("pool_disks", "Disks in the pool.", "pool")
)

func (o out) pools(list []status.PoolReport) {
	for _, p := range list {
		o.putBool(poolUp, p.Problem == "", p.Name)
		if p.Problem != "" {
			continue
		}
		o.put(poolLimit, float64(p.LimitBytes), p.Name)
		o.put(poolUsed, float64(p.UsedBytes), p.Name)
		o.put(poolFree, float64(p.FreeBytes), p.Name)
		o.put(poolBacking, float64(p.BackingBytes), p.Name)
		o.put(poolDisks, float64(p.Disks), p.Name)
	}
}

// The metrics of a resource for which a number of copies was asked.
var (
	copiesWanted = gauge("copies_wanted", "Desired number of copies.", "resource")
	copiesSound  = gauge("copies_sound", "Healthy copies: those on running members that can be promoted.", "resource")
)

func (o out) copies(r *status.Report) {
	if r.Copies != nil {
		o.put(copiesWanted, float64(r.Copies.Wanted), r.Resource)
		o.put(copiesSound, float64(r.Copies.Sound), r.Resource)
	}
}
