package rules

import (
	"slices"
	"strings"
	"time"

	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// The code in node*.go plans the commands for a whole node or site: which members become primary, which replicas
// rejoin, and whether nodes may stop.

// NodeInput has what a plan depends on beside the tree.
type NodeInput struct {
	Nodes   []string // of the command
	Silent  []string // the nodes of the cluster that do not answer
	Force   bool
	MaxLoss *time.Duration // nil: no limit
}

func (in NodeInput) names(node string) bool  { return slices.Contains(in.Nodes, node) }
func (in NodeInput) silent(node string) bool { return slices.Contains(in.Silent, node) }

// NodeStep is what a command does with one resource.
type NodeStep struct {
	Failover // the old primary, the method and the loss
	Res      symlinktree.Resource
	Target   string   // the new primary; "": the primary stays
	Forced   bool     // the failover needs --force
	Rejoin   []string // the members that have to leave their branch first
	Syncing  []string // the members whose running resync a failback waits for
	Err      error    // why the step is refused, or has failed
	Skipped  error    // why a failback goes on without one of the replicas

	needsForce error // the refusal to discard writes
	disputed   bool  // these writes may be the ones to keep
}

// Nodes returns the nodes of a list of names and of labels of pools, such as "a,site=east".
func Nodes(t symlinktree.Reader, list string) (nodes []string, err error) {
	for _, item := range input.List(list) {
		label, value, isLabel := strings.Cut(item, "=")
		switch {
		case label == "" || (isLabel && value == ""):
			return nil, refusal.Usage("%q is no list of nodes like a,b or site=east", list)
		case isLabel:
			offers := lists.Filter(pool.Offers(t), func(o pool.Offer) bool { return input.Lookup(o.Labels, label) == value })
			if len(offers) == 0 {
				return nil, refusal.NotFound.New("marsadm status shows the pools", "no pool has the label %s", item)
			}
			nodes = append(nodes, lists.Map(offers, func(o pool.Offer) string { return o.Host })...)
		case slices.Contains(symlinktree.Hosts(t), item):
			nodes = append(nodes, item)
		default:
			return nil, refusal.NotFound.New("nodes of this cluster: "+Words(symlinktree.Hosts(t)), "there is no node %q", item)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes), nil
}

// about returns the context for a resource and a host.
func about(c *status.Context, res, host string) *status.Context {
	one := *c
	one.Res, one.Host = res, host
	return &one
}

// hasRole reports whether node is primary, or was demoted by a role change that was interrupted. A resource that an
// administrator has left without a primary stays so.
func hasRole(t symlinktree.Reader, r symlinktree.Resource, node string, in NodeInput) bool {
	old := OldPrimary(t, r)
	had := schema.IsPrimary.Of(r, node).Get(t) || slices.Contains(schema.Home.Of(r).Get(t).Holders, node)
	if old == node {
		return had || schema.Primary.Of(r).Is(t, node)
	}
	waits := schema.Primary.Of(r).Is(t, old) && !schema.IsPrimary.Of(r, old).Get(t) && schema.Replay.Of(r, old).Get(t).Origin != old
	return had && waits && !in.silent(old)
}

// Served returns the resources whose primary is one of the nodes.
func Served(t symlinktree.Reader, in NodeInput) []string {
	return lists.Filter(Known(t), func(res string) bool {
		return slices.ContainsFunc(in.Nodes, func(node string) bool { return hasRole(t, symlinktree.Resource(res), node, in) })
	})
}

// NeedsLive reports whether the device is open, so that only a live handover can move the primary role.
func NeedsLive(t symlinktree.Reader, r symlinktree.Resource) bool {
	return !HasApplication(t, r) && CheckUnused(t, r, OldPrimary(t, r), false) != nil
}
