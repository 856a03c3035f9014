package cluster

import (
	"context"

	"mars/cluster/export"
	"mars/cluster/internal/snapshots"
	"mars/device"
	"mars/device/kernel"
	"mars/device/nbd"
	"mars/internal/message"
	"mars/internal/schema"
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
		n.log.Error("cannot look for block devices of an earlier time", keyErr, err)
		return
	}
	for name, index := range held {
		if r, _ := snapshots.SplitDeviceName(name); schema.Disk.Of(r, n.cfg.Node).Exists(n.tree) {
			n.leftover[symlinktree.Resource(name)] = index
			n.log.Info("block device of an earlier marsd", keyResource, name, "index", index)
			continue
		}
		n.log.Warn("taking the block device of a resource away that is not on this node any more", keyResource, name,
			"users", n.cfg.BlockDevices.Users(index).String())
		if err := n.cfg.BlockDevices.Drop(context.Background(), name, index, true); err != nil {
			n.log.Error("cannot remove the block device", keyResource, name, keyErr, err)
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
		for name, saved := range snapshots.SavedDevices(n.tree.Snapshot(), r, n.cfg.Node) {
			list[snapshots.DeviceName(r, name)] = kernel.SavedIndex(saved.KernelIndex)
		}
	}
	return list
}

// newDevice returns the device of a resource; it is not open yet.
func (n *Node) newDevice(w *worker) *export.Device {
	left, ok := n.leftover[w.Res]
	if !ok {
		left = -1
	}
	waiting := n.inherited[w.Res]
	return export.New(w.Replica, export.Config{
		Block: n.cfg.BlockDevices, Fuse: n.cfg.FuseDevices, Open: func(eng *device.Engine) (Exported, error) { return n.exports.open(string(w.Res), eng, waiting) },
		Left: left, Down: n.lastAlive, Inherited: waiting.Take, Waiting: waiting,
		Ends: w.closing, HandOver: n.handsOver.Load, Give: func(list []nbd.Handed) { n.keepHanded(w.Res, list) },
		RetryMin: n.cfg.RetryMin, RetryMax: n.cfg.RetryMax,
	})
}
