package attach

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/export"
	"mars/cluster/daemon/replica"
	"mars/cluster/daemon/resync"
	"mars/cluster/daemon/snapshots"
	"mars/cluster/model/diskstate"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// The code in resize*.go is the part of marsd that grows a replica, and adds and removes its volumes.

// Resizer gives the disks and the engine of a replica the size and the volumes of the resource.
type Resizer struct {
	replica.NopPart
	*replica.Replica
	Devices   *export.DeviceSet
	Syncer    *resync.Syncer
	Snapshots *snapshot.Store
	Keeper    *snapshots.Keeper
	Scan      time.Duration   // see cluster.Config
	Retry     replica.Backoff // of a change that has failed
	DiskRetry replica.Backoff // of disks of further volumes that could not be opened

	size     atomic.Int64                 // of all disks in bytes, as it was published last
	prepared volume.Layout                // of the resource after the growth for which the engine zeroes its disks
	logged   atomic.Pointer[loggedLayout] // the last layout record that this marsd has written
	problems map[string]string            // why disks of further volumes could not be opened, by volume
}

// zeroingTimeout is how long a designated member waits for the zeroing of its disk, in multiples of Scan.
const zeroingTimeout = 10

// Prepare tells the engine the coming size. Zeroing waits for the links of the other members: if the tree was restored
// from a backup, the disk may have data of a larger device. The facts are read afterwards, so that a record of the new
// part does not count as damage.
func (rs *Resizer) Prepare(s *symlinktree.Snapshot) {
	eng := rs.Engine()
	if eng == nil {
		return
	}
	sizes, postponed := diskstate.ReadSizes(s, rs.Res, rs.Node), int64(0)
	if sizes.ZeroTo > 0 && schema.Primary.Of(rs.Res).Is(s, rs.Node) && eng.Status().Growth.Err != nil {
		postponed = min(sizes.ZeroTo, sizes.Device) // a disk that cannot grow must not block a failover
	}
	eng.AnnounceLayout(schema.Layout.Of(rs.Res).Get(s), postponed)
	zero := sizes.ZeroTo > 0 && eng.Size() == sizes.Replica && rs.Confirmed(s)
	if zero && diskstate.HasVolumes(s, rs.Res, rs.Node) {
		zero = rs.prepareLayout(s, eng, sizes.ZeroTo)
	}
	eng.PrepareGrowth(sizes.ZeroTo, zero)
}

// Facts adds the layout of the engine, and how far it has zeroed the disks.
func (rs *Resizer) Facts(f *plan.Facts, g device.GrowthStatus) {
	z := plan.ZeroingFact{Ready: g.Ready, Progress: g.Progress, ReplayWaits: g.ReplayWaits}
	z.Slow = !g.Since.IsZero() && time.Since(g.Since) > zeroingTimeout*rs.Scan
	if g.Err != nil {
		z.Failed = g.Err.Error()
	}
	f.Zeroing = z
	if eng := rs.Engine(); !eng.Layout().IsPlain() {
		f.Layout = eng.Layout()
		f.Disks = eng.DiskSizes()
		f.DiskFailed = rs.DiskRetry.Reason() != ""
	}
	f.LayoutRecord = volume.ParseRecord(g.Record)
	if logged := rs.logged.Load(); logged != nil && logged.eng == rs.Engine() && logged.layout.Same(logged.eng.Layout()) {
		f.LayoutLogged = logged.at
	}
}

// RecordLayout publishes that the disks are about to be used with this layout.
func (rs *Resizer) RecordLayout(l volume.Layout) error {
	s := rs.Links()
	path, value := schema.ReplicaLayout.Of(rs.Res, rs.Node).To(l)
	switch before := diskstate.ReplicaSize(s, rs.Res, rs.Node); {
	case l.IsPlain() && before >= l.Size(), before > 0 && diskstate.Layout(s, rs.Res, rs.Node).Same(l):
	case before > 0:
		return rs.Tree.SetDurable(path, value) // with the old value, marsd would zero data of the device after a restart
	default:
		// Durable, because a growth relies on it.
		err := errors.Join(rs.Tree.Touch(path, value), rs.Tree.SyncDir(schema.StatusDir.Of(rs.Res, rs.Node).Path), rs.Sync())
		if err == nil || !l.IsPlain() {
			return err
		}
		rs.Log.Error("cannot write link", logkey.Path, path, logkey.Err, err) // without the link, the member only has to copy a new part
	}
	return nil
}

// Resize makes the device larger. It fails until the disk has grown.
func (rs *Resizer) Resize(ctx context.Context, size int64) (apply func()) {
	eng := rs.Engine()
	var err error
	if have := eng.DiskSize(); have < size {
		err = fmt.Errorf("resize resource %s to %d: disk %s has %d bytes: %w; grow it first",
			rs.Res, size, rs.MemberState().Disk, have, device.ErrTooSmall)
	} else {
		err = rs.atOnePosition(ctx, volume.Plain(size), func() error {
			if err := rs.RecordLayout(volume.Plain(size)); err != nil {
				return err
			}
			rs.PublishDiskSize() // marsadm refuses commands while the disk seems smaller than the device
			rs.AnnounceGrowth(rs.Links(), size)
			return eng.Resize(size)
		})
	}
	return func() {
		if err != nil {
			rs.Retry.Fail(err.Error(), rs.Wake)
			rs.Log.Error("cannot resize", logkey.Err, err)
			return
		}
		rs.Retry.OK()
		rs.Devices.Resize()
		rs.Log.Info("resized", "size", size)
	}
}

// PublishSize raises the link size. The link that declares the new part to be zeroes is durable first.
func (rs *Resizer) PublishSize(a plan.PublishSize) error {
	s := rs.Links()
	size := diskstate.ReadSizes(s, rs.Res, rs.Node).Device
	next := volume.Plain(a.Size)
	if diskstate.HasVolumes(s, rs.Res, rs.Node) {
		next = rs.prepared
	}
	if size >= a.Size || next.Size() != a.Size || !schema.Layout.Of(rs.Res).Get(s).LeadsTo(next) {
		return nil
	}
	if a.Zeroed {
		zeroed := diskstate.ExtendZeroed(schema.GrownByZeroes.Of(rs.Res).Get(s), schema.Range{From: size, To: a.Size})
		if err := rs.Tree.SetDurable(schema.GrownByZeroes.Of(rs.Res).To(zeroed)); err != nil {
			return err
		}
	}
	rs.Log.Info("the device grows", "from", size, "size", a.Size)
	return rs.Tree.SetDurable(schema.Layout.Of(rs.Res).To(next))
}

// MarkZeroed raises the resync progress to size. The link keeps its age, which tells when the disk was last compared
// with another one; and an invalidate that is pending wins.
func (rs *Resizer) MarkZeroed(size int64) error {
	s, synced := rs.Links(), schema.SyncStatus.Of(rs.Res, rs.Node)
	if diskstate.ReadSizes(s, rs.Res, rs.Node).ZeroTo < size {
		return nil // the links have changed since the decision
	}
	path, text := synced.To(size)
	return errors.Join(rs.Tree.SetAt(path, text, synced.Read(s).Stamp+1), rs.Sync())
}

// MarkTailSynced declares that this node has all of a device that has grown, as marsadm resize --keep-content does on
// the node where it runs. Members that have declared the same compare the new part: see plan.InvalidateTail.
func (rs *Resizer) MarkTailSynced(size int64) error {
	from, note := rs.MemberState().Synced, schema.Faked.Of(rs.Res, rs.Node)
	rs.Log.Info("this node is primary: the new part of the device counts as synced", "from", from, "size", size)
	if err := rs.Tree.Touch(note.To(diskstate.DeclareSize(note.Get(rs.Links()), from))); err != nil {
		return err
	}
	return rs.Tree.Set(schema.SyncStatus.Of(rs.Res, rs.Node).To(size))
}

// AnnounceGrowth tells the recovery window that the disk is going to be used with a size, if its new part has been
// zeroed.
func (rs *Resizer) AnnounceGrowth(s *symlinktree.Snapshot, size int64) {
	if zeroed := schema.GrownByZeroes.Of(rs.Res).Get(s); size <= min(zeroed.To, schema.SyncStatus.Of(rs.Res, rs.Node).Get(s)) {
		snapshot.RecoveryWindowOf(rs.Snapshots).GrewByZeroes(zeroed.From, size)
	}
}
