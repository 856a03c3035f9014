package admin

import (
	"context"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
)

// Retention sets the length of the recovery window of a member. The zero value turns point-in-time recovery off.
type Retention struct {
	Keep    time.Duration // every write of this duration; whole seconds
	Daily   int           // one recovery point per day for this many days
	MaxSize int64         // in bytes; 0: only the free space limits it
}

// SetRetention sets the retention of this node. Without Force it refuses, with CodeWouldLoseData, a retention that
// deletes a part of the recovery window.
func (c *Client) SetRetention(ctx context.Context, res string, r Retention, o Options) (Result, error) {
	return c.set(ctx, setting.Retention.Row, res, o, func(ctx context.Context, s *control.Session) error {
		return ops.SetRetention(ctx, s, schema.RetentionPolicy(r))
	})
}

// SetProtection sets whether this node protects its recovery window and its snapshots against all requests of other
// nodes. It needs a retention without MaxSize, on a secondary. Ending a protection that holds back such a request needs
// Yes.
func (c *Client) SetProtection(ctx context.Context, res string, on bool, o Options) (Result, error) {
	return c.set(ctx, setting.Protection.Row, res, o, func(ctx context.Context, s *control.Session) error {
		return ops.SetProtection(ctx, s, on)
	})
}

// Mark creates a named restore point, which all members know, at the present position of this node. It always waits for
// marsd. While the designated primary does not answer, it needs Yes.
func (c *Client) Mark(ctx context.Context, res, name string, o Options) (Result, error) {
	return c.onResource(ctx, "mark", res, rules.Access{DisklessClients: true}, o, func(ctx context.Context, s *control.Session) error {
		return ops.SetRestorePoint(ctx, s, name)
	})
}

// DeleteMark deletes the name of a restore point on all members, and its content on this node.
func (c *Client) DeleteMark(ctx context.Context, res, name string, o Options) (Result, error) {
	return c.onResource(ctx, "mark", res, rules.Access{DisklessClients: true}, o, func(ctx context.Context, s *control.Session) error {
		return ops.DeleteRestorePoint(ctx, s, name)
	})
}

// Rewound is the result of Rewind.
type Rewound struct {
	Position string    // of the recovery point
	Time     time.Time // of its last write
	Changed  int64     // bytes that were written since the recovery point
	Written  int64     // ... and have differed; 0 in a dry run
	Before   string    // the position with the former content; a rollback to it undoes this one, unless Undo is set
	Undo     string    // the new snapshot with the former content, if the primary has no recovery window
	Result
}

// Rewind rolls a resource back to a point in time; see SnapshotOptions.At. This node has to be the primary, and its
// device closed. The recovery point can be on any member. If ctx or the timeout ends first, marsd undoes the rollback.
//
// With CodeSalvaged the rollback is done, but has left out lost ranges.
func (c *Client) Rewind(ctx context.Context, res, to string, o Options) (r Rewound, err error) {
	r.Result, err = c.onResource(ctx, "rewind", res, rules.Access{}, o, func(ctx context.Context, s *control.Session) error {
		done, err := ops.Rewind(ctx, s, to)
		r = Rewound{Position: done.At, Time: done.Time, Changed: done.Data + done.Zeroes, Written: done.Written, Before: done.Before, Undo: done.Undo}
		return err
	})
	return r, err
}
