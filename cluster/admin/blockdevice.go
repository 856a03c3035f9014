package admin

import (
	"context"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/model/remote"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
)

// BlockDevice waits until the block devices of a resource can be opened, and returns that of the first volume. This
// node has to be the designated primary, or a diskless client. If its kernel has no driver, marsd makes the devices by
// way of FUSE from now on, as after marsadm attach-fuse.
func (c *Client) BlockDevice(ctx context.Context, res string) (path string, err error) {
	_, err = c.onResource(ctx, "attach-fuse", res, rules.Access{AnyResource: true}, Options{}, func(ctx context.Context, s *control.Session) error {
		if schema.Primary.Of(s.Res).Get(s.Tree) != s.Node && !remote.IsDisklessClient(s.Tree, s.Res, s.Node) {
			return refusal.New("marsadm primary "+res, "only the primary has a block device")
		}
		if err := s.Apply([]change.Op{change.Set(schema.AttachFuse.Of(s.Res, s.Node).To(true))}); err != nil {
			return err
		}
		if err := ops.AwaitBlockDevice(ctx, s); err != nil {
			return err
		}
		path = ops.BlockDevice(s.Tree, s.Res, s.Node, volume.First)
		return nil
	})
	return path, err
}

// ReleaseBlockDevice removes the FUSE devices of BlockDevice, unless they are in use. Devices of a kernel driver stay.
func (c *Client) ReleaseBlockDevice(ctx context.Context, res string) error {
	_, err := c.onResource(ctx, "detach-fuse", res, rules.Access{AnyResource: true}, Options{}, ops.DetachFuse)
	return err
}
