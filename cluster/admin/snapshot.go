package admin

import (
	"context"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/status"
)

// Snapshot is the content that a resource had at one log position, kept by one member.
type Snapshot struct {
	Resource, Host, Name string
	// State is "ready", "detached" while the disk is closed, "ended", or "unknown" while the host is unreachable.
	State     string
	Position  string // in the log
	Time      time.Time
	Size      int64 // bytes of the device
	Used      int64 // bytes that the snapshot takes
	Writable  bool
	Temporary bool

	Device  string // the block device; empty if there is none
	Socket  string // the unix socket for NBD clients
	URI     string // ... in the form that qemu-img and libnbd take
	Users   string // in words; empty if there are none
	Problem string // why it has ended, or lacks its socket or its block device

	// Volumes are the further volumes. Size, Device, Socket and URI above are those of the first one.
	Volumes []SnapshotVolume
}

// SnapshotVolume is a further volume of a Snapshot. The fields are as there.
type SnapshotVolume struct {
	Name                string // of the volume
	Size                int64
	Device, Socket, URI string
}

func snapshotOf(r status.SnapshotReport) Snapshot {
	s := Snapshot{
		Resource: r.Resource, Host: r.Host, Name: r.Name, State: r.State, Position: r.Position, Size: r.SizeBytes, Used: r.UsedBytes,
		Writable: r.Writable, Temporary: r.Temporary, Device: r.Device, Socket: r.Socket, URI: r.URI, Users: r.Users, Problem: r.Problem,
	}
	for _, v := range r.Volumes {
		s.Volumes = append(s.Volumes, SnapshotVolume{v.Name, v.SizeBytes, v.Device, v.Socket, v.URI})
	}
	if r.Time > 0 {
		s.Time = r.Exact
	}
	return s
}

// SnapshotOptions are the options of TakeSnapshot and WithSnapshot. Both always wait for marsd.
type SnapshotOptions struct {
	Options
	Writable bool // writes go to scratch space, and never reach the resource
	// At is a point in time in the recovery window of this node, as marsadm takes it: a time, a duration before now, a
	// named restore point, a snapshot, or a log position. Empty: the present.
	At string
}

func (o SnapshotOptions) spec() ops.SnapshotOptions {
	return ops.SnapshotOptions{Writable: o.Writable, At: o.At}
}

// TakeSnapshot takes a snapshot on this node, which has to have a consistent disk. It returns when the snapshot can be
// used. A name that exists is refused with CodeExists, because that snapshot has an older content.
// If a scrub has cast doubt on its content, it exists, and the error has the code CodeSalvaged.
func (c *Client) TakeSnapshot(ctx context.Context, res, name string, o SnapshotOptions) (snap Snapshot, result Result, err error) {
	result, err = c.onResource(ctx, "snapshot", res, rules.Access{}, o.Options, func(ctx context.Context, s *control.Session) error {
		taken, err := ops.TakeSnapshot(ctx, s, name, o.spec())
		snap = snapshotOf(taken)
		if err != nil {
			return err
		}
		return ops.ReportSnapshotDoubt(s, taken)
	})
	return snap, result, err
}

// WithSnapshot calls use with a temporary snapshot, and deletes that afterwards. marsd deletes it if this process ends.
// The timeout does not limit use. The error wraps that of use, unless the snapshot has ended meanwhile: then what use
// has read is worthless, and the error says why. As for TakeSnapshot, the code is CodeSalvaged if a scrub has cast doubt
// on the content.
func (c *Client) WithSnapshot(
	ctx context.Context, res string, o SnapshotOptions, use func(context.Context, Snapshot) error,
) (Result, error) {
	return c.onResource(ctx, "snapshot", res, rules.Access{}, o.Options, func(limited context.Context, s *control.Session) error {
		return ops.UseSnapshot(limited, s, o.spec(), func(r status.SnapshotReport) error { return use(ctx, snapshotOf(r)) })
	})
}

// Rehearse runs a failover test. It calls test with a temporary, writable snapshot, and records the result for the
// status of the cluster: nil has passed. An error with a method ExitCode() int, like that of package os/exec, is
// recorded with this code. Nothing is recorded if ctx has ended, or the snapshot has. Where a failover would be
// refused, it records a failure without calling test.
func (c *Client) Rehearse(ctx context.Context, res string, o Options, test func(context.Context, Snapshot) error) (Result, error) {
	return c.onResource(ctx, "rehearse", res, rules.Access{}, o, func(_ context.Context, s *control.Session) error {
		return ops.Rehearse(ctx, s, func(r status.SnapshotReport) error { return test(ctx, snapshotOf(r)) })
	})
}

// DeleteSnapshot deletes a snapshot of this node. Without Force it refuses one that is in use. It always waits for marsd.
func (c *Client) DeleteSnapshot(ctx context.Context, res, name string, o Options) (Result, error) {
	return c.onResource(ctx, "snapshot-delete", res, rules.Access{}, o, func(ctx context.Context, s *control.Session) error {
		return ops.DeleteSnapshot(ctx, s, name)
	})
}

// Snapshots returns the snapshots of a resource on all members, by host and age. It changes nothing, and marsd need not
// run.
func (c *Client) Snapshots(ctx context.Context, res string) (list []Snapshot, err error) {
	_, err = c.onResource(ctx, "snapshot-list", res, rules.Access{ReadOnly: true, AnyResource: true},
		Options{NoWait: true}, func(_ context.Context, s *control.Session) error {
			for _, r := range s.Status().Snapshots(status.Members(s.Tree, res)...) {
				list = append(list, snapshotOf(r))
			}
			return nil
		})
	return list, err
}
