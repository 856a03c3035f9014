package admin

import (
	"context"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
)

// Wait waits until a condition of marsadm wait-resource holds. "is-device" holds when applications can open the device,
// and "is-consistent" when the disk is a version of the data. The others have the form
// [is-]{attach|fetch|replay|sync|primary|secondary}[-on|-off]: with "is-" they are about the state, else about the switch.
func (c *Client) Wait(ctx context.Context, res, condition string, o Options) error {
	_, err := c.onResource(ctx, "wait-resource", res, rules.Access{DisklessClients: true}, o, func(ctx context.Context, s *control.Session) error {
		return ops.WaitResource(ctx, s, condition)
	})
	return err
}

// WaitUnused waits until no client has the device open.
func (c *Client) WaitUnused(ctx context.Context, res string, o Options) error {
	_, err := c.onResource(ctx, "wait-umount", res, rules.Access{AnyResource: true}, o, ops.WaitUnused)
	return err
}

// WaitClusterOptions are the options of WaitCluster.
type WaitClusterOptions struct {
	Options
	Resources  []string // ask only their members and guests; default: all hosts
	WholeTrees bool     // fetch all links of the peers, not only the changed ones
}

// WaitCluster waits until each peer has sent its latest links or is known not to answer. It returns the unreachable
// peers.
func (c *Client) WaitCluster(ctx context.Context, o WaitClusterOptions) (silent []string, err error) {
	_, err = c.onCluster(ctx, "wait-cluster", rules.Access{AnyResource: true, Joining: true}, o.Options,
		func(ctx context.Context, s *control.Session) (err error) {
			silent, err = ops.WaitCluster(ctx, s, o.Resources, o.WholeTrees)
			return err
		})
	return silent, err
}
