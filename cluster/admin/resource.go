package admin

import (
	"cmp"
	"context"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// DiskOptions are the options of CreateResource and JoinResource. Sizes are bytes, and multiples of 4096.
type DiskOptions struct {
	Options
	Disk     string // absolute path of a block device or a regular file
	FileSize int64  // instead of Disk: create a sparse file of this size below the root of the tree
	Device   string // name of the device in /dev/mars; default: that of the resource
	Size     int64  // of the resource; default: the whole disk, or the size that the resource has
	// Volumes has, for JoinResource, a disk for each further volume of the resource: see AddVolume.
	Volumes []VolumeDisk
}

// withDisk runs an operation that gives a resource a disk on this node.
func (c *Client) withDisk(ctx context.Context, name, res string, o DiskOptions,
	run func(context.Context, *control.Session, rules.Disk) error,
) (Result, error) {
	return c.onResource(ctx, name, res, rules.Access{NewResource: true, Mounted: true}, o.Options,
		func(ctx context.Context, s *control.Session) error {
			disk := rules.Disk{Path: o.Disk, FileSize: o.FileSize, Device: cmp.Or(o.Device, res), Size: o.Size}
			if o.Disk != "" && o.FileSize != 0 {
				return refusal.Usage("%s: give either a disk or the size of a file", name)
			}
			for _, v := range o.Volumes {
				further, err := v.disk(res, 0)
				if err != nil {
					return err
				}
				disk.Further = append(disk.Further, further)
			}
			if err := disk.Check(); err != nil {
				return err
			}
			return run(ctx, s, disk)
		})
}

// CreateResource makes a new resource of a disk, with its present content. This node becomes the primary. The device
// appears shortly afterwards: see Wait. The resource gets the defaults of the cluster that one copy allows: see Apply.
//
// A size that truncates the file system, an image such as qcow2, or an unfinished restore needs Yes.
func (c *Client) CreateResource(ctx context.Context, res string, o DiskOptions) (Result, error) {
	return c.withDisk(ctx, "create-resource", res, o, ops.CreateWithDefaults)
}

// JoinResource makes a disk of this node a replica. The content of the disk is lost. It returns when the initial sync
// has been requested: see Wait.
//
// A disk with data needs Yes, unless it is the former disk of this replica, or was seeded from the primary.
func (c *Client) JoinResource(ctx context.Context, res string, o DiskOptions) (Result, error) {
	return c.withDisk(ctx, "join-resource", res, o, ops.JoinResource)
}

// LeaveResource removes a host from a resource. The host has to be down: see Down. Its disk stays as it is.
//
// It needs Yes if snapshots would be lost, or recovery points, writes or intact blocks that no other member has.
func (c *Client) LeaveResource(ctx context.Context, res string, o Options) (Result, error) {
	return c.onResource(ctx, "leave-resource", res, rules.Access{Ends: true}, o, ops.LeaveResource)
}

// DeleteOptions are the options of DeleteResource.
type DeleteOptions struct {
	Options
	EvenIfOpen bool // with Force: also while a client has the device open
}

// DeleteResource deletes the links and logs of a resource without members. With Force it may have members.
//
// Members with replicas in pools need no Force, and their disks are deleted. The loss of their data needs Yes. An
// unreachable one deletes them when it is back.
func (c *Client) DeleteResource(ctx context.Context, res string, o DeleteOptions) (Result, error) {
	return c.onResource(ctx, "delete-resource", res, rules.Access{AnyResource: true, Ends: true, Deletes: true},
		o.Options, func(ctx context.Context, s *control.Session) error {
			return ops.DeletePooledResource(ctx, s, o.EvenIfOpen)
		})
}

// InvalidateOptions are the options of Invalidate.
type InvalidateOptions struct {
	Options
	Full bool // compare the whole disk, also the parts that cannot differ
}

// Invalidate discards the replica of a secondary, and copies from the primary what differs. It returns when the full
// resync has been requested. Each call starts a new one.
//
// It needs Yes to discard snapshots, the recovery window, or data that no other member has, as in a split brain.
func (c *Client) Invalidate(ctx context.Context, res string, o InvalidateOptions) (Result, error) {
	return c.onResource(ctx, "invalidate", res, rules.Access{}, o.Options, func(ctx context.Context, s *control.Session) error {
		return ops.Invalidate(ctx, s, o.Full)
	})
}

// ResizeOptions are the options of Resize.
type ResizeOptions struct {
	Options
	Volume string // the further volume that grows; default: the first one
	Size   int64  // bytes, a multiple of 4096; default: the size of the smallest disk
	// KeepContent gives the new part the content of the primary's disk instead of zeroes. The other members copy it,
	// and are inconsistent meanwhile. It is refused for a resource that has or had further volumes.
	KeepContent bool
}

// Resize enlarges a resource, or one of its volumes, whose disks have grown. It runs on the primary. It needs Yes to
// zero a part that the file system on the disk claims.
//
// With replicas in pools it runs on any member of the cluster, and enlarges their disks first. It needs a primary.
func (c *Client) Resize(ctx context.Context, res string, o ResizeOptions) (Result, error) {
	return c.onResource(ctx, "resize", res, rules.Access{Placed: true}, o.Options, func(ctx context.Context, s *control.Session) error {
		return ops.ResizePooled(ctx, s, o.Volume, o.Size, o.KeepContent)
	})
}

// SyncModeOptions are the options of SetSyncMode. Their zero value is asynchronous mode.
type SyncModeOptions struct {
	Options
	Members  int           // how many other members have to confirm a FLUSH
	Patience time.Duration // whole milliseconds that a FLUSH waits for them (semi-synchronous mode); 0: for ever (synchronous mode)

	// MinCopies is AutoFailoverOptions.MinCopies, for a resource with automatic failover; nil does not change it.
	MinCopies *int
}

// SetSyncMode sets what a FLUSH on the primary waits for. Without Force the resource must have enough members.
func (c *Client) SetSyncMode(ctx context.Context, res string, o SyncModeOptions) (Result, error) {
	return c.set(ctx, setting.SyncMode.Row, res, o.Options,
		func(_ context.Context, s *control.Session) error {
			want := symlinktree.SyncMode{Members: o.Members, Patience: o.Patience}
			if schema.SyncMode.Of(s.Res).Parse(want.String()).V != want {
				return refusal.Usage("there is no sync mode with %d members and a timeout of %v", o.Members, o.Patience)
			}
			minCopies, err := rules.GivenMinCopies(o.MinCopies)
			if err != nil {
				return err
			}
			return ops.SetSyncMode(s, want, minCopies)
		})
}
