package admin

import (
	"cmp"
	"context"
	"slices"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/desired"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
)

// Pool is the space that one node offers for the disks of resources. Sizes are bytes.
type Pool struct {
	Node, Name string
	Kind       string            // "dir", "lvm" or "thin"
	Labels     map[string]string // like site=east
	Limit      int64             // of the sizes of all disks together
	Free       int64             // size of the largest disk that still fits
	Problem    string            // why the pool gets no new disk now; empty if it does
}

// Pools returns the pools of all nodes, sorted by node and name. It changes nothing, and marsd need not run.
func (c *Client) Pools(ctx context.Context) (pools []Pool, err error) {
	read := func(_ context.Context, s *control.Session) error {
		for _, o := range rules.Offers(s.Status()) {
			if o.Drained {
				o.Problem = cmp.Or(o.Problem, pool.DrainedText)
			} else if o.Evacuated {
				o.Problem = cmp.Or(o.Problem, pool.EvacuatedText)
			}
			pools = append(pools, Pool{o.Host, o.Name, o.Kind, o.Labels, o.Limit, o.Free, o.Problem})
		}
		return nil
	}
	_, err = c.onCluster(ctx, "status", rules.Access{ReadOnly: true}, Options{}, read)
	return pools, err
}

// ProvisionOptions are the options of Provision.
type ProvisionOptions struct {
	Options
	Size      int64    // bytes, a multiple of 4096
	Copies    int      // number of replicas; default: the number of Nodes, or 2 if that is empty
	Pool      string   // name of the pools to use; default: any pool
	Nodes     []string // each of them gets a replica
	Preferred []string // they get the other replicas if they have room, in this order
	Allowed   []string // no other node gets a replica; default: all nodes
	Spread    string   // a label of pools that has another value for each replica
	BlockSize int64    // logical block size of the device in bytes; default: that of its first disk

	ReplaceAfter time.Duration // see CopiesOptions

	// NoDefaults ignores the defaults of the cluster (see Apply). Otherwise they replace the zero values above, and give the
	// resource its settings, also with NoWait. "off" as Pool or Spread, and a negative ReplaceAfter, refuse one of them.
	NoDefaults bool
}

// Provision makes a new resource of new disks in pools. It runs on any member of the cluster, and returns when all
// replicas are consistent and the first node is the primary. After Nodes and Preferred it prefers this node, and then
// the pools with most space. After CodeTimeout the nodes go on; DeleteResource cancels that.
func (c *Client) Provision(ctx context.Context, res string, o ProvisionOptions) (Result, error) {
	q := pool.Request{
		Size: o.Size, Copies: o.Copies, Pool: o.Pool, Spread: o.Spread,
		Nodes: o.Nodes, Preferred: o.Preferred, Allowed: o.Allowed, Block: o.BlockSize, ReplaceAfter: ops.WholeSeconds(o.ReplaceAfter),
	}
	run := func(ctx context.Context, s *control.Session) error {
		if o.NoDefaults {
			return ops.ProvisionWithDefaults(ctx, s, q, nil)
		}
		return ops.ProvisionWithDefaults(ctx, s, q, desired.Defaults(s.Tree))
	}
	return c.onResource(ctx, "create-resource", res, rules.Access{NewResource: true, Mounted: true}, o.Options, run)
}

// JoinInPool joins a resource like JoinResource, but creates new disks in a pool of the host. Without a name it chooses
// the pool as Provision did.
func (c *Client) JoinInPool(ctx context.Context, res, name string, o Options) (Result, error) {
	run := func(ctx context.Context, s *control.Session) error { return ops.JoinInPool(ctx, s, name) }
	return c.onResource(ctx, "join-resource", res, rules.Access{NewResource: true, Mounted: true}, o, run)
}

// Placement tells where a resource has its disks in pools.
type Placement struct {
	Size   int64    // of the first volume in bytes
	Nodes  []string // sorted
	Pool   string   // as in ProvisionOptions
	Spread string   // as in ProvisionOptions
}

// Placement returns the placement of a resource with replicas in pools, and CodeNotFound for any other name.
func (c *Client) Placement(ctx context.Context, res string) (p Placement, err error) {
	read := func(_ context.Context, s *control.Session) error {
		placed, ok := schema.Placed.Of(s.Res).Lookup(s.Tree)
		if !ok {
			return refusal.NotFound.New("", "it has no replica in a pool")
		}
		nodes := slices.Sorted(slices.Values(rules.HostsOf(pool.Replicas(s.Tree, s.Res))))
		p = Placement{rules.PlacedSize(s.Tree, s.Res), nodes, placed.Pool, placed.Spread}
		return nil
	}
	_, err = c.onResource(ctx, "status", res, rules.Access{ReadOnly: true, AnyResource: true}, Options{NoWait: true}, read)
	return p, err
}

// MoveOptions are the options of Move. Force removes a replica whose node does not answer; its disks stay there.
type MoveOptions struct {
	Options
	From string
	To   string // default: the node with most space
	Pool string // default: as in Provision

	// Live and MaxPause are as in PrimaryOptions. The users of the device on From go on, and their requests cross the network.
	Live     bool
	MaxPause time.Duration
}

// Move adds a replica in a pool, waits until it has caught up, and then removes the replica of From with its pool
// disks. If From is the primary, To becomes primary, for which the device must be closed without Live. It runs on any
// member of the cluster. The opposite of an unfinished move cancels it.
func (c *Client) Move(ctx context.Context, res string, o MoveOptions) (Result, error) {
	run := func(ctx context.Context, s *control.Session) error {
		return ops.MoveReplica(ctx, s, rules.Move{From: o.From, To: o.To, Pool: o.Pool, Live: o.Live, MaxPause: o.MaxPause,
			OrEvacuated: s.Script})
	}
	return c.onResource(ctx, "move", res, rules.Access{AnyResource: true}, o.Options, run)
}

// EvacuateOptions are the options of Evacuate. The timeout applies to all moves together.
type EvacuateOptions struct {
	Options
	Pool string // as in MoveOptions
	Lift bool   // move nothing, and let the node get new replicas again

	Live     bool          // as in MoveOptions
	MaxPause time.Duration // as in MoveOptions
}

// Evacuate moves each replica away from a node, as Move does. After a failure it goes on with the other resources. From
// then on the node gets a new replica only from a call that names it.
func (c *Client) Evacuate(ctx context.Context, node string, o EvacuateOptions) (Result, error) {
	return c.onCluster(ctx, "evacuate", rules.Access{}, o.Options, func(ctx context.Context, s *control.Session) error {
		if o.Lift {
			return ops.SetEvacuated(s, node, false)
		}
		return ops.Evacuate(ctx, s, rules.Move{From: node, Pool: o.Pool, Live: o.Live, MaxPause: o.MaxPause})
	})
}
