package export

import (
	"mars/cluster/model/remote"
	"mars/device/kernel"
	"mars/device/nbd"
	"mars/internal/format/nbdproto"
	"mars/symlinktree"
)

// HandOver makes this marsd leave all devices to a successor.
func (d *Leftovers) HandOver() { d.handsOver.Store(true) }

// HandsOver reports whether HandOver was called.
func (d *Leftovers) HandsOver() bool { return d.handsOver.Load() }

// Handed returns the parts of the devices that stay open for the successor.
func (d *Leftovers) Handed() Handed {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.handed
}

// KeepHanded adds open parts of a device to those for the successor.
func (d *Leftovers) KeepHanded(r symlinktree.Resource, list []nbd.Handed) {
	if len(list) == 0 {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.handed == nil {
		d.handed = make(Handed)
	}
	d.handed[r] = append(d.handed[r], list...)
}

// NoteFlushFailed makes the next marsd fail the next FLUSH of each client of r that is handed over.
func (d *Leftovers) NoteFlushFailed(r symlinktree.Resource) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for dev, list := range d.handed {
		for i, h := range list {
			if res, snapshot := splitDeviceName(string(dev)); res == r && snapshot == "" && h.Kind == nbdproto.HandedClient {
				list[i].State += " " + nbdproto.FlushFailed
			}
		}
	}
}

// Inherit takes over what the previous marsd has handed over. It closes the devices of resources that are not on this
// node any more.
func (d *Leftovers) Inherit(tree *symlinktree.Tree, handed Handed) {
	d.tree = tree
	d.inherited = make(map[symlinktree.Resource]*Inherited)
	for r, parts := range handed {
		d.inherited[r] = newInherited(parts, func(parts []nbd.Handed) inheritedFuse {
			if d.cfg.FuseDevices == nil {
				return nil
			}
			fuse, _ := d.cfg.FuseDevices.Attach(kernel.Spec{Resource: string(r), Inherited: parts}).(inheritedFuse)
			return fuse
		})
		if res, _ := splitDeviceName(string(r)); !remote.MayHaveDevice(d.tree, res, d.cfg.Node) {
			d.inherited[r].Close()
		}
	}
}

// ServedUntilReload reports whether the previous marsd has handed over the sockets of a volume of r.
func (d *Leftovers) ServedUntilReload(r symlinktree.Resource) bool {
	for name, dev := range d.inherited {
		if res, part := partOf(string(name)); res == r && part.Snapshot == "" && dev.Exists() {
			return true
		}
	}
	return false
}

// ReleaseInherited passes the devices that this marsd has inherited and never served on to the next one, or closes
// them if there is none.
func (d *Leftovers) ReleaseInherited() {
	for r, dev := range d.inherited {
		if d.HandsOver() {
			d.KeepHanded(r, dev.Take())
		} else {
			dev.Close()
		}
	}
}
