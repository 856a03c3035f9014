package web

import (
	"math/rand/v2"
	"slices"
	"time"

	"mars/cluster"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// quietAge is the maximum age of a cached report. Only the reports of quiet resources are cached: no link has changed,
// nothing is left to copy or replay, and there is no problem, so only the ages in them get out of date.
const quietAge = 30 * time.Second

// Reporter makes the overviews of marsd. It caches the reports of quiet resources, which saves most of the work. It
// must not be used concurrently.
type Reporter struct {
	Tree *symlinktree.Tree
	Node string

	seq   uint64 // sequence number of the tree at the last overview
	alive []string
	quiet map[string]quietReport
}

type quietReport struct {
	status.ResourceOverview
	until time.Time
}

// Overview reports on the node and its resources.
func (r *Reporter) Overview() *status.Overview {
	changed, next, ok := r.Tree.Since(r.seq) // before the snapshot, so that a change in between is in the next list, too
	r.seq = next
	c := cluster.StatusContext(r.Tree, r.Node)
	r.forget(c, changed, !ok)
	names := status.MonitoredOn(c.Tree, r.Node)
	var due []string
	for _, res := range names {
		if _, ok := r.quiet[res]; !ok {
			due = append(due, res)
		}
	}
	o := c.Overview(due)
	o.Unserved = c.Unserved(names)
	made := make(map[string]status.ResourceOverview, len(due))
	for _, one := range o.Resources {
		made[one.Resource] = one
		if quiet(one) {
			r.quiet[one.Resource] = quietReport{one, c.Real.Add(quietAge/2 + rand.N(quietAge/2))} // not all at once
		}
	}
	o.Resources = make([]status.ResourceOverview, len(names))
	for i, res := range names {
		one, ok := made[res]
		if !ok {
			one = r.quiet[res].ResourceOverview
		}
		o.Resources[i] = one
	}
	return o
}

// forget deletes the reports of resources with changed links. It deletes all reports if the changes are not known
// (all), or if a node has become unreachable, has become unable to write its tree, or has recovered.
func (r *Reporter) forget(c *status.Context, changed []symlinktree.Entry, all bool) {
	alive := slices.DeleteFunc(status.Hosts(c.Tree), func(h string) bool { return c.Silent(h) || c.TreeFault(h) != "" })
	if all || r.quiet == nil || !slices.Equal(alive, r.alive) {
		r.quiet = make(map[string]quietReport)
	}
	r.alive = alive
	for _, e := range changed {
		at := schema.Find(e.Path)
		delete(r.quiet, string(at.Res))
		if at.Row == schema.Voter.Row || at.Row == schema.Voters.Row { // they decide whether a resource would fail over
			clear(r.quiet)
		}
	}
	for res, q := range r.quiet {
		if left := q.until.Sub(c.Real); left <= 0 || left > quietAge { // the clock may have been set
			delete(r.quiet, res)
		}
	}
}

// quiet reports whether only ages change in a report while no link changes.
func quiet(r status.ResourceOverview) bool {
	busy := r.Sync.Rest+r.Fetch.Rest+r.Replay.Rest+r.Device.InFlight != 0
	if busy || len(status.Problems(r.Findings)) > 0 {
		return false
	}
	waits := func(o status.OpeningReport) bool { return o.Waits }
	lags := func(m status.ReplicaReport) bool { return m.RestBytes == nil || *m.RestBytes > 0 }
	return !slices.ContainsFunc(r.Openings, waits) && !slices.ContainsFunc(r.Replicas, lags)
}
