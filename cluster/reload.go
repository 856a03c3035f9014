package cluster

import (
	"mars/cluster/internal/daemon/pitr/snapshots"
	"mars/cluster/internal/daemon/serve/inherited"
	"mars/cluster/internal/model/remote"
	"mars/device/kernel"
	"mars/device/nbd"
	"mars/internal/format/handover"
	"mars/symlinktree"
)

// HandOver makes Run end for a successor: all devices stay, and Run returns with their sockets open. Call it before the
// context is cancelled. Handed returns the sockets afterwards.
func (n *Node) HandOver() { n.handsOver.Store(true) }

// HandsOver reports whether HandOver was called.
func (n *Node) HandsOver() bool { return n.handsOver.Load() }

// Handed returns the parts of the devices that Run has left open. The next marsd gets them as Config.Inherited.
func (n *Node) Handed() Handed {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.handed
}

func (n *Node) keepHanded(r symlinktree.Resource, list []nbd.Handed) {
	if len(list) == 0 {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.handed == nil {
		n.handed = make(Handed)
	}
	n.handed[r] = append(n.handed[r], list...)
}

// noteFlushFailed makes the next marsd fail the next FLUSH of each client of r that is handed over.
func (n *Node) noteFlushFailed(r symlinktree.Resource) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for dev, list := range n.handed {
		for i, h := range list {
			if res, snapshot := snapshots.SplitDeviceName(string(dev)); res == r && snapshot == "" && h.Kind == handover.Client {
				list[i].State += " " + handover.FlushFailed
			}
		}
	}
}

// inherit takes over Config.Inherited. It closes the devices of resources that are not on this node any more.
func (n *Node) inherit() {
	n.inherited = make(map[symlinktree.Resource]*inherited.Device)
	for r, parts := range n.cfg.Inherited {
		n.inherited[r] = inherited.New(parts, func(parts []nbd.Handed) inherited.Fuse {
			if n.cfg.FuseDevices == nil {
				return nil
			}
			fuse, _ := n.cfg.FuseDevices.Attach(kernel.Spec{Resource: string(r), Inherited: parts}).(inherited.Fuse)
			return fuse
		})
		if res, _ := snapshots.SplitDeviceName(string(r)); !remote.MayHaveDevice(n.tree, res, n.cfg.Node) {
			n.inherited[r].Close()
		}
	}
	n.cfg.Inherited = nil
}

// releaseInherited passes the devices that this marsd has inherited and never served on to the next one, or closes
// them if there is none.
func (n *Node) releaseInherited() {
	for r, d := range n.inherited {
		if n.HandsOver() {
			n.keepHanded(r, d.Take())
		} else {
			d.Close()
		}
	}
}
