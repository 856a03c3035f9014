package leftovers

import (
	"mars/cluster/export"
	"mars/cluster/internal/daemon/pitr/snapshots"
	"mars/cluster/internal/daemon/serve/inherited"
	"mars/cluster/internal/model/remote"
	"mars/device/kernel"
	"mars/device/nbd"
	"mars/internal/format/handover"
	"mars/symlinktree"
)

// HandOver makes this marsd leave all devices to a successor.
func (d *Devices) HandOver() { d.handsOver.Store(true) }

// HandsOver reports whether HandOver was called.
func (d *Devices) HandsOver() bool { return d.handsOver.Load() }

// Handed returns the parts of the devices that stay open for the successor.
func (d *Devices) Handed() export.Handed {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.handed
}

// KeepHanded adds open parts of a device to those for the successor.
func (d *Devices) KeepHanded(r symlinktree.Resource, list []nbd.Handed) {
	if len(list) == 0 {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.handed == nil {
		d.handed = make(export.Handed)
	}
	d.handed[r] = append(d.handed[r], list...)
}

// NoteFlushFailed makes the next marsd fail the next FLUSH of each client of r that is handed over.
func (d *Devices) NoteFlushFailed(r symlinktree.Resource) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for dev, list := range d.handed {
		for i, h := range list {
			if res, snapshot := snapshots.SplitDeviceName(string(dev)); res == r && snapshot == "" && h.Kind == handover.Client {
				list[i].State += " " + handover.FlushFailed
			}
		}
	}
}

// Inherit takes over what the previous marsd has handed over. It closes the devices of resources that are not on this
// node any more.
func (d *Devices) Inherit(tree *symlinktree.Tree, handed export.Handed) {
	d.tree = tree
	d.inherited = make(map[symlinktree.Resource]*inherited.Device)
	for r, parts := range handed {
		d.inherited[r] = inherited.New(parts, func(parts []nbd.Handed) inherited.Fuse {
			if d.cfg.FuseDevices == nil {
				return nil
			}
			fuse, _ := d.cfg.FuseDevices.Attach(kernel.Spec{Resource: string(r), Inherited: parts}).(inherited.Fuse)
			return fuse
		})
		if res, _ := snapshots.SplitDeviceName(string(r)); !remote.MayHaveDevice(d.tree, res, d.cfg.Node) {
			d.inherited[r].Close()
		}
	}
}

// ServedUntilReload reports whether the previous marsd has handed over the sockets of a volume of r.
func (d *Devices) ServedUntilReload(r symlinktree.Resource) bool {
	for name, dev := range d.inherited {
		if res, part := snapshots.PartOf(string(name)); res == r && part.Snapshot == "" && dev.Exists() {
			return true
		}
	}
	return false
}

// ReleaseInherited passes the devices that this marsd has inherited and never served on to the next one, or closes
// them if there is none.
func (d *Devices) ReleaseInherited() {
	for r, dev := range d.inherited {
		if d.HandsOver() {
			d.KeepHanded(r, dev.Take())
		} else {
			dev.Close()
		}
	}
}
