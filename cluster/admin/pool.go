package admin

import (
	"context"
	"errors"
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
	return nil, publicError(errors.ErrUnsupported)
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
}

// Provision makes a new resource of new disks in pools. It runs on any member of the cluster, and returns when all
// replicas are consistent and the first node is the primary.
func (c *Client) Provision(ctx context.Context, res string, o ProvisionOptions) (Result, error) {
	return Result{}, publicError(errors.ErrUnsupported)
}

// Placement tells where a resource has its disks in pools.
type Placement struct {
	Size   int64    // of the first volume in bytes, as last ordered
	Nodes  []string // sorted
	Pool   string   // as in ProvisionOptions
	Spread string   // as in ProvisionOptions
}

// Placement returns the placement of a resource that Provision has ordered, and CodeNotFound for any other name.
func (c *Client) Placement(ctx context.Context, res string) (p Placement, err error) {
	return p, publicError(errors.ErrUnsupported)
}
