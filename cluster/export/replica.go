package export

import (
	"time"

	"mars/cluster/internal/daemon/owned"
	"mars/cluster/local"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
)

// replica is what a device may use of the resource on this node. Its methods do not block.
type replica interface {
	Engine() *device.Engine
	Wake()
}

// ownLinks are the only links that a device writes.
type ownLinks struct {
	openCount    owned.Setter[int64]
	block, users owned.Setter[string]
	blockSize    owned.Link[int64]
	pause        owned.Link[time.Duration]
	index        owned.Link[schema.KernelIndex]
}

// New returns the device of a resource. It is not open yet.
func New(r *local.Replica, cfg Config) *Device {
	own := ownLinks{
		openCount: owned.By(r, schema.OpenCount.Of(r.Res, r.Node)),
		blockSize: owned.By(r, schema.BlockSize.Of(r.Res)),
		block:     owned.By(r, schema.BlockDevice.Of(r.Res, r.Node)),
		users:     owned.By(r, schema.DeviceUsers.Of(r.Res, r.Node)),
		pause:     owned.By(r, schema.DevicePause.Of(r.Res, r.Node)),
		index:     owned.By(r, schema.KernelDevice.Of(r.Res, r.Node)),
	}
	name := volume.First
	if v := cfg.Volume; v != nil {
		name = v.Name
		own.openCount = v.OpenCount
		own.block = v.Block
		own.users = v.Users
	}
	if name != volume.First {
		own.blockSize = owned.By(r, schema.VolumeBlockSize.Of(r.Res, name))
		own.index = owned.By(r, schema.VolumeKernelDevice.Of(r.Res, r.Node, name))
	}
	d := &Device{
		volume: name, name: volume.DeviceName(r.Res, name),
		r: r, tree: r.Tree, own: own, node: r.Node, res: r.Res, log: r.Log,
		cfg: cfg, leftover: leftover{index: cfg.Left, since: time.Now()},
		retry: local.Backoff{Min: cfg.RetryMin, Max: cfg.RetryMax},
	}
	if cfg.Volume != nil {
		owned.ProvideBlockState(cfg.Volume, d.blockState)
	}
	return d
}
