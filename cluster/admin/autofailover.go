package admin

import (
	"context"
	"time"

	"mars/cluster/internal/command/control"
	"mars/cluster/internal/command/ops/autoops"
	"mars/cluster/internal/command/rules"
	"mars/cluster/internal/model/setting"
)

// AutoFailoverOptions are the options of SetAutoFailover. A nil value keeps the present one.
type AutoFailoverOptions struct {
	Options
	Switch    string         // "on", "off", or "pause", which keeps the fence and starts no takeover
	MaxLoss   *time.Duration // span of the writes that a takeover may lose; the modes async and near need it
	After     *time.Duration // silence of the primary before a takeover; at first five seconds
	To        []string       // the members that may take over; empty, but not nil: all
	MinCopies *int           // in mode sync a FLUSH waits for so many copies, with that of the primary; at first 1

	// DropAfter is the silence of a standby, or its standstill in mode sync, before the primary drops it. At first it is
	// zero, which stands for two fifths of After.
	DropAfter *time.Duration
}

// SetAutoFailover sets whether a standby takes over from a failed primary. The cluster needs voters. It waits until a
// primary that answers has applied the settings, but not for a standby. Force turns it on although a member is silent.
func (c *Client) SetAutoFailover(ctx context.Context, res string, o AutoFailoverOptions) (Result, error) {
	return c.set(ctx, setting.AutoFailover.Row, res, o.Options, func(ctx context.Context, s *control.Session) error {
		sw, err := setting.AutoFailover.Parse([]string{o.Switch})
		if err != nil {
			return err
		}
		return autoops.SetAutoFailover(ctx, s, rules.FailoverChange{
			Switch: sw, MaxLoss: o.MaxLoss, After: o.After, DropAfter: o.DropAfter, To: o.To, MinCopies: o.MinCopies,
		})
	})
}
