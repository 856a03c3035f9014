package admin

import (
	"context"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
)

// Up attaches the disk, and resumes all activities.
func (c *Client) Up(ctx context.Context, res string, o Options) (Result, error) {
	return c.onResource(ctx, "up", res, rules.Access{}, o, ops.Up)
}

// Down pauses all activities, and detaches the disk.
func (c *Client) Down(ctx context.Context, res string, o Options) (Result, error) {
	return c.onResource(ctx, "down", res, rules.Access{}, o, ops.Down)
}

// Attach lets marsd open the disk.
func (c *Client) Attach(ctx context.Context, res string, o Options) (Result, error) {
	return c.onResource(ctx, "attach", res, rules.Access{}, o, ops.Attach)
}

// Detach lets marsd close the disk. It is refused while a client has the device open.
func (c *Client) Detach(ctx context.Context, res string, o Options) (Result, error) {
	return c.onResource(ctx, "detach", res, rules.Access{}, o, ops.Detach)
}

// Activity is a part of replication that can be paused.
type Activity string

// The activities of a member.
const (
	ActivityFetch  Activity = "fetch"  // copying logs from other members
	ActivityReplay Activity = "replay" // applying logs to the disk
	ActivitySync   Activity = "sync"   // the initial sync, or a resync
)

// switches has the link of each activity.
var switches = map[Activity]schema.Flag{ActivityFetch: schema.Connect, ActivityReplay: schema.AllowReplay, ActivitySync: schema.AllowSync}

// SwitchOptions are the options of Pause and Resume.
type SwitchOptions struct {
	Options
	AllMembers bool // not only on this host
}

// Pause stops an activity. For ActivityReplay it waits until the disk equals one log position.
func (c *Client) Pause(ctx context.Context, res string, what Activity, o SwitchOptions) (Result, error) {
	return c.setSwitch(ctx, "pause-", res, what, false, o)
}

// Resume allows an activity again.
func (c *Client) Resume(ctx context.Context, res string, what Activity, o SwitchOptions) (Result, error) {
	return c.setSwitch(ctx, "resume-", res, what, true, o)
}

func (c *Client) setSwitch(ctx context.Context, prefix, res string, what Activity, on bool, o SwitchOptions) (Result, error) {
	return c.onResource(ctx, prefix+string(what), res, rules.Access{Guests: o.AllMembers}, o.Options,
		func(ctx context.Context, s *control.Session) error {
			link, known := switches[what]
			if !known {
				return refusal.Usage("unknown activity %q", what)
			}
			return ops.SetSwitch(ctx, s, link, on, o.AllMembers)
		})
}
