package cluster

import (
	"context"
	"maps"
	"slices"

	"mars/cluster/export"
	"mars/cluster/internal/daemon/pitr/snapshots"
	"mars/cluster/internal/daemon/serve/devices"
	"mars/cluster/internal/daemon/serve/inherited"
	"mars/cluster/internal/model/growth"
	"mars/cluster/internal/model/message"
	"mars/cluster/internal/model/remote"
	"mars/device"
	"mars/device/kernel"
	"mars/device/nbd"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// adoptDevices finds the block devices that an earlier marsd has left in the kernel, before their status is published.
// It removes those of resources that are not on this node any more.
func (n *Node) adoptDevices() {
	n.leftover = make(map[symlinktree.Resource]int)
	if at, ok := schema.Time.Of(n.cfg.Node).Lookup(n.tree); ok {
		n.lastAlive = at.Time()
	}
	if n.cfg.FuseDevices != nil {
		n.cfg.FuseDevices.CleanUp()
		n.recallDeadDevices()
	}
	if n.cfg.BlockDevices == nil {
		return
	}
	held, err := n.cfg.BlockDevices.Held(n.savedDevices())
	if err != nil {
		n.log.Error("cannot look for block devices of an earlier marsd", logkey.Err, err)
		return
	}
	for name, index := range held {
		if r, _ := snapshots.SplitDeviceName(name); remote.MayHaveDevice(n.tree, r, n.cfg.Node) {
			n.leftover[symlinktree.Resource(name)] = index
			n.log.Info("block device of an earlier marsd", logkey.Resource, name, "index", index)
			continue
		}
		n.log.Warn("removing the block device of a resource that is no longer on this node", logkey.Resource, name,
			"users", n.cfg.BlockDevices.Users(index).String())
		if err := n.cfg.BlockDevices.Drop(context.Background(), name, index, true); err != nil {
			n.log.Error("cannot remove the block device", logkey.Resource, name, logkey.Err, err)
		}
	}
	n.cfg.BlockDevices.Sweep(held)
}

// recallDeadDevices finds the devices of attach-fuse that an earlier marsd has removed although they were in use. Only
// its last message names them.
func (n *Node) recallDeadDevices() {
	f, ok := n.cfg.FuseDevices.(interface{ NoteDead(resource, path string) })
	if !ok {
		return
	}
	for _, r := range symlinktree.Resources(n.tree.Snapshot()) {
		if path := message.Of(r, n.cfg.Node).Get(n.tree, message.KeyDeadDevice).Reason.Arg(message.Path); path != "" {
			f.NoteDead(string(r), path)
		}
	}
}

// savedDevices returns the kernel index of each block device, as an earlier marsd has stored it in the tree.
func (n *Node) savedDevices() map[string]kernel.SavedIndex {
	list := make(map[string]kernel.SavedIndex)
	for _, r := range symlinktree.Resources(n.tree.Snapshot()) {
		if saved, ok := schema.KernelDevice.Of(r, n.cfg.Node).Lookup(n.tree); ok {
			list[string(r)] = kernel.SavedIndex(saved)
		}
		for _, v := range n.servedVolumes(r) {
			if saved, ok := schema.VolumeKernelDevice.Of(r, n.cfg.Node, v.Name).Lookup(n.tree); ok {
				list[volume.DeviceName(r, v.Name)] = kernel.SavedIndex(saved)
			}
		}
		for name, saved := range snapshots.SavedDevices(n.tree.Snapshot(), r, n.cfg.Node) {
			list[snapshots.DeviceName(r, name)] = kernel.SavedIndex(saved.KernelIndex)
		}
	}
	return list
}

// servedVolumes returns the volumes of which an earlier marsd may have left devices.
func (n *Node) servedVolumes(r symlinktree.Resource) []volume.Volume {
	if remote.IsDisklessClient(n.tree, r, n.cfg.Node) {
		return schema.Layout.Of(r).Get(n.tree).Volumes()
	}
	return growth.Layout(n.tree, r, n.cfg.Node).Volumes()
}

// newDevices returns the devices of a resource; they are not open yet.
func (n *Node) newDevices(w *worker, left map[string]snapshots.Leftover) *devices.Set {
	further := slices.DeleteFunc(slices.Sorted(maps.Keys(left)), func(name string) bool { return name == volume.First })
	return devices.New(w.Replica, w.remote.Layout, func(name string) export.Config {
		dev := symlinktree.Resource(volume.DeviceName(w.Res, name))
		index, waiting := -1, (*inherited.Device)(nil)
		if l, ok := left[name]; ok {
			index, waiting = l.Index, l.Waiting
			delete(left, name) // a later volume of this name has nothing to take over
		}
		return export.Config{
			Block: n.cfg.BlockDevices, Fuse: n.cfg.FuseDevices, Space: w.remote.Route, ReadOnly: w.remote.LooksReadOnly,
			Open: func(eng *device.Engine) (Exported, error) {
				cfg := device.ExportConfig{Engine: eng, Space: w.remote.Route, Resource: string(dev), Volume: name, Clients: w.clients.Volume(name)}
				return n.exports.open(cfg, waiting)
			},
			Left: index, Down: n.lastAlive, Inherited: waiting.Take, Waiting: waiting,
			Ends: w.Closing.Load, HandOver: n.handsOver.Load, Give: func(list []nbd.Handed) { n.keepHanded(dev, list) },
			RetryMin: n.cfg.RetryMin, RetryMax: n.cfg.RetryMax,
		}
	}, further)
}

// leftDevices returns what an earlier marsd has left of the devices of a resource: of its volumes, and of its snapshots.
func (n *Node) leftDevices(r symlinktree.Resource) (map[string]snapshots.Leftover, map[schema.SnapshotPart]snapshots.Leftover) {
	volumes, parts := make(map[string]snapshots.Leftover), make(map[schema.SnapshotPart]snapshots.Leftover)
	for _, dev := range slices.AppendSeq(slices.Collect(maps.Keys(n.leftover)), maps.Keys(n.inherited)) {
		index, held := n.leftover[dev]
		if !held {
			index = -1
		}
		left := snapshots.Leftover{Index: index, Waiting: n.inherited[dev]}
		switch res, part := snapshots.PartOf(string(dev)); {
		case res != r:
		case part.Snapshot != "":
			parts[part] = left
		case held || left.Waiting.Exists():
			volumes[part.Volume] = left
		}
	}
	return volumes, parts
}
