package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mars/cluster/internal/volumes/growth"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// zeroingPatience is how long a designated member waits for the zeroing of its disk, in multiples of Config.Scan.
const zeroingPatience = 10

// prepareGrowth tells the engine the coming size. Zeroing waits for the links of the other members: if the tree was restored
// from a backup, the disk can have data of a larger device.
func (w *worker) prepareGrowth(s *symlinktree.Snapshot) {
	eng := w.Engine()
	if eng == nil {
		return
	}
	sizes, postponed := growth.Read(s, w.Res, w.Node), int64(0)
	if sizes.ZeroTo > 0 && schema.Primary.Of(w.Res).Is(s, w.Node) && eng.Status().Growth.Err != nil {
		postponed = min(sizes.ZeroTo, sizes.Device) // a disk that cannot grow must not block a takeover
	}
	device.AnnounceLayout(eng, schema.Layout.Of(w.Res).Get(s), postponed)
	zero := sizes.ZeroTo > 0 && eng.Size() == sizes.Replica && w.n.peers.FirstContactDone(symlinktree.Members(s, w.Res)) &&
		!w.n.merger.Unconfirmed(s, w.Res)
	if zero && growth.HasVolumes(s, w.Res, w.Node) {
		zero = w.prepareLayout(s, eng, sizes.ZeroTo)
	}
	eng.PrepareGrowth(sizes.ZeroTo, zero)
}

func (w *worker) zeroingFact(g device.GrowthStatus) plan.ZeroingFact {
	z := plan.ZeroingFact{Ready: g.Ready, Progress: g.Progress, ReplayWaits: g.ReplayWaits}
	z.Slow = !g.Since.IsZero() && time.Since(g.Since) > zeroingPatience*w.n.cfg.Scan
	if g.Err != nil {
		z.Failed = g.Err.Error()
	}
	return z
}

// recordLayout publishes that the disks are about to be used with this layout.
func (w *worker) recordLayout(l volume.Layout) error {
	s := w.Links()
	path, value := schema.ReplicaLayout.Of(w.Res, w.Node).To(l)
	switch before := growth.ReplicaSize(s, w.Res, w.Node); {
	case l.IsPlain() && before >= l.Size(), before > 0 && growth.Layout(s, w.Res, w.Node).Same(l):
	case before > 0:
		return w.Tree.SetDurable(path, value) // with the old value, marsd would zero data of the device after a restart
	default:
		// Durable, because a growth relies on it.
		err := errors.Join(w.Tree.Touch(path, value), w.Tree.SyncDir(schema.StatusDir.Of(w.Res, w.Node).Path), w.Sync())
		if err == nil || !l.IsPlain() {
			return err
		}
		w.Log.Error("cannot write link", keyPath, path, keyErr, err) // without the link, the member only has to copy a new part
	}
	return nil
}

// forgetReplicaSizes deletes the recorded sizes if an older release has run here, because that may have enlarged the
// replicas. It has to succeed before this marsd publishes its own version.
func (n *Node) forgetReplicaSizes() error {
	s, node := n.tree.Snapshot(), n.cfg.Node
	if !growth.RunsOlderRelease(s, node) {
		return nil
	}
	for _, r := range symlinktree.Resources(s) {
		link := schema.ReplicaSize.Of(r, node)
		if !link.Exists(s) {
			continue
		}
		if err := errors.Join(n.tree.Delete(link.Path), n.tree.SyncDir(schema.StatusDir.Of(r, node).Path)); err != nil {
			return err
		}
	}
	return nil
}

// resize makes the device larger. It fails until the disk has grown.
func (w *worker) resize(ctx context.Context, size int64) (apply func()) {
	eng := w.Engine()
	var err error
	if have := eng.DiskSize(); have < size {
		err = fmt.Errorf("resize resource %s to %d: disk %s has %d bytes: %w; grow it first",
			w.Res, size, w.Intent().Disk, have, device.ErrTooSmall)
	} else {
		err = w.atOnePosition(ctx, volume.Plain(size), func() error {
			if err := w.recordLayout(volume.Plain(size)); err != nil {
				return err
			}
			w.publishDiskSize() // marsadm refuses commands while the disk seems smaller than the device
			w.announceGrowth(w.Links(), size)
			return eng.Resize(size)
		})
	}
	return func() {
		if err != nil {
			w.resizeRetry.Fail(err.Error(), w.Wake)
			w.Log.Error("cannot resize", keyErr, err)
			return
		}
		w.resizeRetry.OK()
		w.device.Resize()
		w.Log.Info("resized", "size", size)
	}
}

// publishSize raises the link size. The link that declares the new part to be zeroes is durable first.
func (w *worker) publishSize(a plan.PublishSize) error {
	s := w.Links()
	size := growth.Read(s, w.Res, w.Node).Device
	next := volume.Plain(a.Size)
	if growth.HasVolumes(s, w.Res, w.Node) {
		next = w.disk.prepared
	}
	if size >= a.Size || next.Size() != a.Size || !schema.Layout.Of(w.Res).Get(s).LeadsTo(next) {
		return nil
	}
	if a.Zeroed {
		zeroed := growth.Extend(schema.GrownByZeroes.Of(w.Res).Get(s), schema.Range{From: size, To: a.Size})
		if err := w.Tree.SetDurable(schema.GrownByZeroes.Of(w.Res).To(zeroed)); err != nil {
			return err
		}
	}
	w.Log.Info("the device grows", "from", size, "size", a.Size)
	return w.Tree.SetDurable(schema.Layout.Of(w.Res).To(next))
}

// markZeroed raises the sync progress to size. The link keeps its age, which tells when the disk was last compared
// with another one; and an invalidate that is on its way wins.
func (w *worker) markZeroed(size int64) error {
	s, synced := w.Links(), schema.SyncStatus.Of(w.Res, w.Node)
	if growth.Read(s, w.Res, w.Node).ZeroTo < size {
		return nil // the links have changed since the decision
	}
	path, text := synced.To(size)
	return errors.Join(w.Tree.SetAt(path, text, synced.Read(s).Stamp+1), w.Sync())
}

// markTailSynced declares that this node has all of a device that has grown, as marsadm resize --keep-content does on
// the node where it runs. Members that have declared the same compare the new part: see plan.InvalidateTail.
func (w *worker) markTailSynced(size int64) error {
	from, note := w.Intent().Synced, schema.Faked.Of(w.Res, w.Node)
	w.Log.Info("this node is primary: the new part of the device counts as synced", "from", from, "size", size)
	if err := w.Tree.Touch(note.To(growth.Declare(note.Get(w.Links()), from))); err != nil {
		return err
	}
	return w.Tree.Set(schema.SyncStatus.Of(w.Res, w.Node).To(size))
}
