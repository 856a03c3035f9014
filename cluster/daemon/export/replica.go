package export

import (
	"time"

	"mars/cluster/daemon/replica"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
)

// localReplica is what a device may use of the resource on this node. Its methods do not block.
type localReplica interface {
	Engine() *device.Engine
	Wake()
}

// ownLinks are the only links that a device writes.
type ownLinks struct {
	openCount    replica.LinkSetter[int64]
	block, users replica.LinkSetter[string]
	blockSize    replica.OwnedLink[int64]
	pause        replica.OwnedLink[time.Duration]
	index        replica.OwnedLink[schema.KernelIndex]
}

// New returns the device of a resource. It is not open yet.
func New(r *replica.Replica, cfg Config) *Device {
	own := ownLinks{
		openCount: replica.OwnedBy(r, schema.OpenCount.Of(r.Res, r.Node)),
		blockSize: replica.OwnedBy(r, schema.BlockSize.Of(r.Res)),
		block:     replica.OwnedBy(r, schema.BlockDevice.Of(r.Res, r.Node)),
		users:     replica.OwnedBy(r, schema.DeviceUsers.Of(r.Res, r.Node)),
		pause:     replica.OwnedBy(r, schema.DevicePause.Of(r.Res, r.Node)),
		index:     replica.OwnedBy(r, schema.KernelDevice.Of(r.Res, r.Node)),
	}
	name := volume.First
	if v := cfg.Volume; v != nil {
		name = v.Name
		own.openCount = v.OpenCount
		own.block = v.Block
		own.users = v.Users
	}
	if name != volume.First {
		own.blockSize = replica.OwnedBy(r, schema.VolumeBlockSize.Of(r.Res, name))
		own.index = replica.OwnedBy(r, schema.VolumeKernelDevice.Of(r.Res, r.Node, name))
	}
	d := &Device{
		volume: name, name: volume.DeviceName(r.Res, name),
		r: r, tree: r.Tree, own: own, node: r.Node, res: r.Res, log: r.Log,
		cfg: cfg, leftover: leftover{index: cfg.Left, since: time.Now()},
		retry: replica.Backoff{Min: cfg.RetryMin, Max: cfg.RetryMax},
	}
	if cfg.Volume != nil {
		replica.ProvideBlockState(cfg.Volume, d.blockState)
	}
	return d
}
