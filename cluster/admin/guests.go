package admin

import (
	"context"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
)

// SetGuests records which virtual machines use a resource on this node, each as NAME or NAME/UUID. The record ends with
// a reboot. OpenDevice refuses a migration from this node beside a guest other than the one that migrates. marsd need not run.
func (c *Client) SetGuests(ctx context.Context, res string, guests []string) error {
	_, err := c.onResource(ctx, "set-link", res, rules.Access{AnyResource: true}, Options{NoWait: true},
		func(_ context.Context, s *control.Session) error { return ops.SetGuests(s, guests) })
	return err
}

// CheckResume checks whether the saved memory of a guest still fits a resource. It refuses with CodeWouldLoseData if a
// guest on another node, a failover or a rollback has followed the last change by SetGuests here. It knows of no other
// writers.
func (c *Client) CheckResume(ctx context.Context, res string, o Options) error {
	_, err := c.onResource(ctx, "check", res, rules.Access{AnyResource: true}, o, func(ctx context.Context, s *control.Session) error {
		if _, err := s.WaitCluster(ctx, res, control.ExchangeChanges); err != nil {
			return err
		}
		return rules.CheckResume(s.Tree.Snapshot(), s.Res, s.Node)
	})
	return err
}
