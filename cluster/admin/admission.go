package admin

import (
	"cmp"
	"context"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/setting"
)

// InviteOptions are the options of Invite. Force invites a machine that replaces a node of the cluster.
type InviteOptions struct {
	Options
	Valid     time.Duration // from one second to a day; default: 15 minutes
	Backup    bool          // the node gets no cluster secret, and cannot administer the cluster
	Resources []string      // the resources that a backup node may store
}

// Invite returns a token with which the named node can call JoinCluster once, with this node as its peer.
func (c *Client) Invite(ctx context.Context, node string, o InviteOptions) (token string, err error) {
	_, err = c.onCluster(ctx, "invite", rules.Access{}, o.Options, func(ctx context.Context, s *control.Session) (err error) {
		token, err = ops.Invite(ctx, s, node, ops.InviteOptions{
			Valid: cmp.Or(o.Valid, ops.DefaultTokenValidity), Backup: o.Backup, Resources: o.Resources,
		})
		return err
	})
	return token, err
}

// SetKey accepts a node with another key, after its machine was installed again.
func (c *Client) SetKey(ctx context.Context, node, key string, o Options) (Result, error) {
	return c.set(ctx, setting.Key.Row, "", o, func(_ context.Context, s *control.Session) error {
		return ops.SetKey(s, node, key)
	})
}

// RevokeKey excludes a node, also while it runs: it gets no more data, and its changes are ignored. From then on
// a new node needs a token, unless RequireToken has turned that off.
func (c *Client) RevokeKey(ctx context.Context, node string, o Options) (Result, error) {
	return c.set(ctx, setting.Key.Row, "", o, func(_ context.Context, s *control.Session) error {
		return ops.RevokeKey(s, node)
	})
}

// SetBackup replaces the list of the resources that a backup node may store.
func (c *Client) SetBackup(ctx context.Context, node string, resources []string, o Options) (Result, error) {
	return c.set(ctx, setting.Backup.Row, "", o, func(_ context.Context, s *control.Session) error {
		return ops.SetBackupNode(s, node, resources)
	})
}

// RequireToken sets whether a new node needs a token of Invite, or the cluster secret is enough.
func (c *Client) RequireToken(ctx context.Context, on bool, o Options) (Result, error) {
	return c.set(ctx, setting.Admission.Row, "", o, func(_ context.Context, s *control.Session) error {
		return ops.RequireToken(s, on)
	})
}
