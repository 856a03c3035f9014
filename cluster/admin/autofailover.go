package admin

import (
	"context"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/setting"
)

// AutoFailoverOptions are the options of SetAutoFailover. A nil value keeps the present one.
type AutoFailoverOptions struct {
	Options
	Switch    string         // "on", "off", or "pause", which keeps the fence and starts no failover
	MaxLoss   *time.Duration // RPO limit: the time of writes that a failover may lose; the modes async and near need it
	After     *time.Duration // how long the primary must be unreachable before a failover; initially five seconds
	To        []string       // the members that may be promoted; empty, but not nil: all
	MinCopies *int           // in synchronous mode a FLUSH waits for this many copies, including that of the primary; initially one more than the members of the mode

	// DropAfter is how long a standby may be unreachable, or stall in synchronous mode, before the primary drops it.
	// Initially it is zero, which stands for two fifths of After.
	DropAfter *time.Duration
}

// SetAutoFailover sets whether a standby is promoted automatically when the primary fails. The cluster needs voters. It
// waits until a primary that answers has applied the settings, but not for a standby. Force turns it on although a
// member is unreachable.
func (c *Client) SetAutoFailover(ctx context.Context, res string, o AutoFailoverOptions) (Result, error) {
	return c.set(ctx, setting.AutoFailover.Row, res, o.Options, func(ctx context.Context, s *control.Session) error {
		sw, err := setting.AutoFailover.Parse([]string{o.Switch})
		if err != nil {
			return err
		}
		return ops.SetAutoFailover(ctx, s, rules.FailoverChange{
			Switch: sw, MaxLoss: o.MaxLoss, After: o.After, DropAfter: o.DropAfter, To: o.To, MinCopies: o.MinCopies,
		})
	})
}
