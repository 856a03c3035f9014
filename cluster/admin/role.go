package admin

import (
	"context"

	"mars/cluster/internal/admin/control"
	"mars/cluster/internal/admin/rules"
	"mars/cluster/internal/role/roleops"
)

// PrimaryOptions are the options of Primary.
type PrimaryOptions struct {
	Options
	IgnoreSync bool // hand over although the full sync of another member would start again
}

// Primary hands the role over to this node without a loss. The old primary has to answer, and its device must be closed.
//
// With Force, which needs ActivityFetch paused, this node takes over at once with the logs that it has. Failover loses less.
func (c *Client) Primary(ctx context.Context, res string, o PrimaryOptions) (Result, error) {
	return c.onResource(ctx, "primary", res, rules.Access{}, o.Options, func(ctx context.Context, s *control.Session) error {
		return roleops.Primary(ctx, s, o.IgnoreSync)
	})
}

// Secondary takes the role from this node, so that the resource has no primary. On a secondary it does nothing.
func (c *Client) Secondary(ctx context.Context, res string, o Options) (Result, error) {
	return c.onResource(ctx, "secondary", res, rules.Access{}, o, roleops.Secondary)
}

// AdmitClients makes all members forget the NBD clients that are not connected now. After a rewind, or a takeover that
// can have lost writes, the primary refuses the clients that had the device open. Stop them first: one that still runs
// would read older data. A process on a socket stays refused until it ends.
func (c *Client) AdmitClients(ctx context.Context, res string, o Options) (Result, error) {
	return c.onResource(ctx, "admit-clients", res, rules.Access{}, o, roleops.AdmitClients)
}
