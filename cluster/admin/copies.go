package admin

import (
	"context"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/pool"
	"mars/cluster/model/setting"
	"mars/cluster/status"
)

// CopiesOptions are the options of SetCopies. One that is nil keeps its value. Force stores a policy that the pools
// cannot satisfy now.
type CopiesOptions struct {
	Options
	Pool, Spread *string // as in ProvisionOptions
	// ReplaceAfter makes the primary add a replica when a copy has been unreachable or lost for so long; 0: it adds
	// none.
	ReplaceAfter *time.Duration
}

// SetCopies stores how many copies a resource has to have, and returns when the missing replicas are requested. It
// removes no replica.
func (c *Client) SetCopies(ctx context.Context, res string, copies int, o CopiesOptions) (Result, error) {
	change := ops.CopiesChange{Copies: copies, Pool: o.Pool, Spread: o.Spread, ReplaceAfter: o.ReplaceAfter}
	run := func(ctx context.Context, s *control.Session) error { return ops.SetCopies(ctx, s, change.Edit) }
	return c.set(ctx, setting.Copies.Row, res, o.Options, run)
}

// SoundCopies returns the running members that can be promoted, for each resource of which this node is a member.
func (c *Client) SoundCopies(ctx context.Context) (map[string][]string, error) {
	hosts := make(map[string][]string)
	_, err := c.onCluster(ctx, "status", rules.Access{ReadOnly: true}, Options{}, func(_ context.Context, s *control.Session) error {
		one := *s.Status()
		for _, one.Res = range status.Resources(one.Tree) {
			if status.IsMember(one.Tree, one.Res, s.Node) {
				hosts[one.Res] = pool.Hosts(rules.CensusOf(&one).In(pool.Sound))
			}
		}
		return nil
	})
	return hosts, err
}
