package admin

import (
	"context"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/pool"
)

// CloneOptions are the options of Clone. The fields after At are as in ProvisionOptions.
type CloneOptions struct {
	Options
	At string // as in SnapshotOptions

	Copies int
	Pool   string
	Nodes  []string // the first one has to be this node
	Spread string
}

// Clone makes an independent resource in pools, with all volumes as of a recovery point that this node has. This node
// needs a pool, and becomes the primary. The clone has no device until all its replicas have the data. A repetition
// continues an interrupted call, and refuses a complete clone with CodeExists. With CodeSalvaged the clone exists, and
// has lost sectors, or can have wrong blocks. The present content of a member that lags needs Yes.
func (c *Client) Clone(ctx context.Context, res, clone string, o CloneOptions) (Result, error) {
	q := pool.Request{Copies: o.Copies, Pool: o.Pool, Spread: o.Spread, Nodes: o.Nodes}
	return c.onResource(ctx, "clone", res, rules.Access{Mounted: true}, o.Options, func(ctx context.Context, s *control.Session) error {
		return ops.Clone(ctx, s, clone, o.At, q)
	})
}

// CopySnapshot copies a snapshot into another resource, as Clone does. It is for a caller that takes the snapshot and
// calls Provision itself. This node has the snapshot, and is the primary of the target, whose volumes can be larger.
// Unless the target is an incomplete clone, it needs Force, and the caller keeps users away from its device.
func (c *Client) CopySnapshot(ctx context.Context, from Snapshot, target string, o Options) (Result, error) {
	return c.onResource(ctx, "clone", target, rules.Access{}, o, func(ctx context.Context, s *control.Session) error {
		return ops.CopySnapshot(ctx, s, from.Resource, from.Name)
	})
}
