package admin

import (
	"context"

	"mars/cluster/internal/admin/control"
	"mars/cluster/internal/admin/rules"
	"mars/cluster/internal/admission/admissionrules"
	"mars/internal/format/schema"
)

// NodeStatus is the state of this node.
type NodeStatus struct {
	Joined  bool // it has created a cluster, or has finished joining one
	Running bool // its marsd runs
}

// NodeStatus returns the state of this node. It changes nothing, and needs neither a cluster nor marsd.
func (c *Client) NodeStatus(ctx context.Context) (st NodeStatus, err error) {
	_, err = c.onCluster(ctx, "status", rules.Access{ReadOnly: true}, Options{}, func(_ context.Context, s *control.Session) error {
		st = NodeStatus{Joined: schema.UUID.Exists(s.Tree) && !admissionrules.JoinPending(s.Tree), Running: s.DaemonRuns()}
		return nil
	})
	return st, err
}
