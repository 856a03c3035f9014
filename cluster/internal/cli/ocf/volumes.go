package ocf

import (
	"slices"

	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// hasBlockDevice reports whether the block device of any volume exists. It looks at the machine, because the links stay
// after a power cut.
func hasBlockDevice(c *status.Context) bool {
	return exists(c, schema.BlockDevice.Of(c.Resource(), c.Node).Get(c.Tree)) ||
		slices.ContainsFunc(c.Volumes(c.Node), func(v status.VolumeReport) bool { return v.Block != nil && exists(c, *v.Block) })
}

func exists(c *status.Context, device string) bool {
	return device != "" && device != symlinktree.NoHost && (c.Resolve == nil || c.Resolve(device) != "")
}

// absentVolume returns a volume without its device, if the resource has several; else "". If one volume has a block
// device, a socket is not enough for the others.
func absentVolume(c *status.Context) string {
	list, blocks := c.Volumes(c.Node), hasBlockDevice(c)
	if len(list) < 2 {
		return ""
	}
	// The first volume comes last, because it counts as present only with all others.
	for _, v := range slices.Concat(list[1:], list[:1]) {
		if !v.Present || blocks && (v.Block == nil || !exists(c, *v.Block)) {
			return v.DeviceName
		}
	}
	return ""
}
