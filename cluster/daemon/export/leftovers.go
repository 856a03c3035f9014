package export

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/message"
	"mars/cluster/model/remote"
	"mars/device/kernel"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// The code in leftovers*.go tracks the devices that outlive a marsd. Block devices stay in the kernel, and a reload
// passes open sockets on to the next process. Their users wait until a worker of the new marsd takes the device over.

// LeftoversConfig has the kinds of devices that a node can make.
type LeftoversConfig struct {
	Node         string
	Log          *slog.Logger
	BlockDevices BlockDevices // nil: none
	FuseDevices  FuseMaker    // nil: none
}

// Leftovers has what the previous marsd has left to this one, and what this one leaves to the next. Call Inherit and Adopt
// before a worker runs.
type Leftovers struct {
	cfg       LeftoversConfig
	tree      *symlinktree.Tree
	lastAlive time.Time
	inherited map[symlinktree.Resource]*Inherited
	handsOver atomic.Bool

	mu       sync.Mutex
	leftover map[symlinktree.Resource]int // kernel indexes that no worker has claimed; guarded by mu after Adopt
	handed   Handed                       // guarded by mu
}

// NewLeftovers returns Devices that are still empty.
func NewLeftovers(cfg LeftoversConfig) *Leftovers { return &Leftovers{cfg: cfg} }

// LastAlive returns the last heartbeat of the previous marsd, since which the users of its devices wait.
func (d *Leftovers) LastAlive() time.Time { return d.lastAlive }

// Inherited returns the sockets that the previous marsd has handed over for a device; nil if there are none.
func (d *Leftovers) Inherited(device symlinktree.Resource) *Inherited {
	return d.inherited[device]
}

// Adopt finds the block devices that an earlier marsd has left in the kernel, before their status is published.
// It removes those of resources that are not on this node any more.
func (d *Leftovers) Adopt() {
	d.leftover = make(map[symlinktree.Resource]int)
	if at, ok := schema.Time.Of(d.cfg.Node).Lookup(d.tree); ok {
		d.lastAlive = at.Time()
	}
	if d.cfg.FuseDevices != nil {
		d.cfg.FuseDevices.CleanUp()
		d.recallDeadDevices()
	}
	if d.cfg.BlockDevices == nil {
		return
	}
	held, err := d.cfg.BlockDevices.Held(d.savedDevices())
	if err != nil {
		d.cfg.Log.Error("cannot look for block devices of an earlier marsd", logkey.Err, err)
		return
	}
	for name, index := range held {
		if r, _ := splitDeviceName(name); remote.MayHaveDevice(d.tree, r, d.cfg.Node) {
			d.leftover[symlinktree.Resource(name)] = index
			d.cfg.Log.Info("block device of an earlier marsd", logkey.Resource, name, "index", index)
			continue
		}
		d.cfg.Log.Warn("removing the block device of a resource that is no longer on this node", logkey.Resource, name,
			"users", d.cfg.BlockDevices.Users(index).String())
		if err := d.cfg.BlockDevices.Drop(context.Background(), name, index, true); err != nil {
			d.cfg.Log.Error("cannot remove the block device", logkey.Resource, name, logkey.Err, err)
		}
	}
	d.cfg.BlockDevices.Sweep(held)
}

// recallDeadDevices finds the devices of attach-fuse that an earlier marsd has removed although they were in use. Only
// its last message names them.
func (d *Leftovers) recallDeadDevices() {
	if d.cfg.FuseDevices == nil {
		return
	}
	for _, r := range symlinktree.Resources(d.tree.Snapshot()) {
		if path := message.Of(r, d.cfg.Node).Get(d.tree, message.KeyDeadDevice).Reason.Arg(message.Path); path != "" {
			d.cfg.FuseDevices.NoteDead(string(r), path)
		}
	}
}

// savedDevices returns the kernel index of each block device, as an earlier marsd has stored it in the tree.
func (d *Leftovers) savedDevices() map[string]kernel.SavedIndex {
	list := make(map[string]kernel.SavedIndex)
	for _, r := range symlinktree.Resources(d.tree.Snapshot()) {
		if saved, ok := schema.KernelDevice.Of(r, d.cfg.Node).Lookup(d.tree); ok {
			list[string(r)] = kernel.SavedIndex(saved)
		}
		for _, v := range d.ServedVolumes(r) {
			if saved, ok := schema.VolumeKernelDevice.Of(r, d.cfg.Node, v.Name).Lookup(d.tree); ok {
				list[volume.DeviceName(r, v.Name)] = kernel.SavedIndex(saved)
			}
		}
		for name, saved := range SavedDevices(d.tree.Snapshot(), r, d.cfg.Node) {
			list[DeviceName(r, name)] = kernel.SavedIndex(saved.KernelIndex)
		}
	}
	return list
}

// ServedVolumes returns the volumes of which an earlier marsd may have left devices.
func (d *Leftovers) ServedVolumes(r symlinktree.Resource) []volume.Volume {
	if remote.IsDisklessClient(d.tree, r, d.cfg.Node) {
		return schema.Layout.Of(r).Get(d.tree).Volumes()
	}
	return diskstate.Layout(d.tree, r, d.cfg.Node).Volumes()
}

// Has reports whether an earlier marsd has left a device of a volume of the resource.
func (d *Leftovers) Has(r symlinktree.Resource) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	volumes, _ := d.leftDevices(r)
	return len(volumes) > 0
}

// Claim gives a new worker the devices of its volumes and snapshots. A later worker does not get their kernel indexes,
// which other devices can have by then.
func (d *Leftovers) Claim(r symlinktree.Resource) (map[string]Leftover, map[schema.SnapshotPart]Leftover) {
	d.mu.Lock()
	defer d.mu.Unlock()
	volumes, parts := d.leftDevices(r)
	maps.DeleteFunc(d.leftover, func(dev symlinktree.Resource, _ int) bool {
		of, _ := partOf(string(dev))
		return of == r
	})
	return volumes, parts
}

// leftDevices returns what an earlier marsd has left of the devices of a resource: of its volumes, and of its snapshots.
func (d *Leftovers) leftDevices(r symlinktree.Resource) (map[string]Leftover, map[schema.SnapshotPart]Leftover) {
	volumes, parts := make(map[string]Leftover), make(map[schema.SnapshotPart]Leftover)
	for _, dev := range slices.AppendSeq(slices.Collect(maps.Keys(d.leftover)), maps.Keys(d.inherited)) {
		index, held := d.leftover[dev]
		if !held {
			index = -1
		}
		left := Leftover{Index: index, Waiting: d.inherited[dev]}
		switch res, part := partOf(string(dev)); {
		case res != r:
		case part.Snapshot != "":
			parts[part] = left
		case held || left.Waiting.Exists():
			volumes[part.Volume] = left
		}
	}
	return volumes, parts
}
