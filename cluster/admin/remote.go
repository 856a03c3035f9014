package admin

import (
	"context"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
)

// OpenDeviceOptions are the options of OpenDevice.
type OpenDeviceOptions struct {
	Options
	// Migrate opens the device for a live migration, while another node still uses it. The first write on this node
	// takes the right to write away from the other node.
	Migrate bool
	// Owner names the guest that migrates. If it is set, a write on this node does not take the right to write, but
	// waits until the user on the other node has stopped.
	Owner string
	// ReadOnly opens the device for reading, even while other nodes use it. It changes nothing if this node has the
	// device in use.
	ReadOnly bool
}

// OpenDevice gives this node the device of a resource, with or without a replica. Its requests go to the primary.
func (c *Client) OpenDevice(ctx context.Context, res string, o OpenDeviceOptions) (Result, error) {
	return c.onResource(ctx, "open-device", res, rules.Access{AnyResource: true}, o.Options, func(ctx context.Context, s *control.Session) error {
		return ops.OpenRemotely(ctx, s, schema.Attachment{Migrate: o.Migrate, Owner: o.Owner, ReadOnly: o.ReadOnly})
	})
}

// CloseDevice undoes OpenDevice, and succeeds if there is nothing to undo. A device in use, or on an unreachable node,
// needs Force.
func (c *Client) CloseDevice(ctx context.Context, res string, o Options) (Result, error) {
	return c.onResource(ctx, "close-device", res, rules.Access{AnyResource: true}, o, ops.CloseRemotely)
}

// SetFollow sets whether the primary role moves to the node that writes through OpenDevice, if that node has a replica.
func (c *Client) SetFollow(ctx context.Context, res string, on bool, o Options) (Result, error) {
	return c.set(ctx, setting.Follow.Row, res, o, func(_ context.Context, s *control.Session) error {
		return ops.SetFollow(s, on)
	})
}

// Follow returns the setting of SetFollow. chosen is false if it was never set.
func (c *Client) Follow(ctx context.Context, res string) (on, chosen bool, err error) {
	_, err = c.onResource(ctx, "status", res, rules.Access{ReadOnly: true, AnyResource: true}, Options{NoWait: true},
		func(_ context.Context, s *control.Session) error {
			on, chosen = schema.Follow.Of(s.Res).Get(s.Tree), schema.Follow.Of(s.Res).Exists(s.Tree)
			return nil
		})
	return on, chosen, err
}
