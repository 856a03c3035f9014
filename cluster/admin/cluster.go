package admin

import (
	"context"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/internal/format/schema"
)

// ClusterOptions are the options of CreateCluster and JoinCluster. An address is ADDR, ADDR:PORT or [ADDR6]:PORT.
type ClusterOptions struct {
	Options
	Address     string // of this node; default: the first address of this machine
	PeerAddress string // JoinCluster: of the peer; default: its name is looked up
	Token       string // JoinCluster: from marsadm invite on the peer; default: the node has a copy of the cluster secret
}

// CreateCluster makes a new cluster of this one node, and its secret if there is none. marsd need not run.
func (c *Client) CreateCluster(ctx context.Context, o ClusterOptions) (Result, error) {
	return c.onCluster(ctx, "create-cluster", rules.Access{NoCluster: true, Mounted: true}, o.Options,
		func(ctx context.Context, s *control.Session) error {
			return ops.CreateCluster(ctx, s, o.Address, false)
		})
}

// JoinCluster makes this node a member of the cluster of peer. The node needs a token, or a copy of the cluster secret.
func (c *Client) JoinCluster(ctx context.Context, peer string, o ClusterOptions) (Result, error) {
	return c.onCluster(ctx, "join-cluster", rules.Access{NoCluster: true, Mounted: true}, o.Options,
		func(ctx context.Context, s *control.Session) error {
			return ops.JoinCluster(ctx, s, peer, o.PeerAddress, o.Address, o.Token)
		})
}

// LeaveCluster takes a host without resources out of the cluster, or cancels a JoinCluster that has not finished. With
// Force the host leaves its resources first. The removal of another host changes the admission as RevokeKey does.
func (c *Client) LeaveCluster(ctx context.Context, o Options) (Result, error) {
	return c.onCluster(ctx, "leave-cluster", rules.Access{Joining: true}, o, ops.LeaveCluster)
}

// CronOptions are the options of Cron.
type CronOptions struct {
	Options
	Resources []string      // default: all of this node
	AutoClean time.Duration // also delete links of this age that belong to hosts outside the cluster; default: none
}

// Cron rotates logs, deletes those that no member needs, and removes old links. Each node needs it every ten minutes.
func (c *Client) Cron(ctx context.Context, o CronOptions) (Result, error) {
	a := rules.Access{AnyResource: true}
	return c.onCluster(ctx, "cron", a, o.Options, func(ctx context.Context, s *control.Session) error {
		list, err := s.Resources(ctx, a, o.Resources)
		if err != nil {
			return err
		}
		return ops.Cron(ctx, s, list, o.AutoClean)
	})
}

// NodeStatus is the state of this node.
type NodeStatus struct {
	Joined  bool // it has created a cluster, or has finished joining one
	Running bool // its marsd runs

	HasVoters bool // its cluster has the voters that SetAutoFailover needs

	HasAdmission bool // its cluster has a setting as of RequireToken, which RevokeKey then leaves as it is
}

// NodeStatus returns the state of this node. It changes nothing, and needs neither a cluster nor marsd.
func (c *Client) NodeStatus(ctx context.Context) (st NodeStatus, err error) {
	_, err = c.onCluster(ctx, "status", rules.Access{ReadOnly: true}, Options{}, func(_ context.Context, s *control.Session) error {
		st = NodeStatus{Joined: schema.UUID.Exists(s.Tree) && !rules.JoinPending(s.Tree), Running: s.DaemonRuns()}
		st.HasVoters = len(schema.Voters.Get(s.Tree).Nodes) > 0
		st.HasAdmission = schema.TokenRequired.Exists(s.Tree)
		return nil
	})
	return st, err
}
