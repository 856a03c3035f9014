package resync

import (
	"cmp"
	"errors"
	"math/bits"
	"sync/atomic"

	"mars/cluster/daemon/replica"
	"mars/cluster/daemon/snapshots"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/message"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// PreResyncConfig connects a Keeper with the other parts of its resource.
type PreResyncConfig struct {
	Storage *snapshots.Storage
	// Open opens the closed disk with the volumes of a layout, unless it is known not to be the one that this node has
	// written. replaced: as for snapshots.Storage.EndForeign.
	Open func(*symlinktree.Snapshot, plan.MemberState, volume.Layout) (disk *device.Disk, replaced bool, err error)
	// ErrOtherDisk is wrapped by the error of Open for another disk.
	ErrOtherDisk error
	// Tainted reports whether the disk can have parts of writes that a log has lost.
	Tainted func(logfile.Name) bool
	// ForgetMap makes the next resync compare everything, durably.
	ForgetMap func() error
}

// PreResyncKeeper takes, restores and releases the pre-resync snapshot of one resource. Its methods are for the goroutine of the
// worker.
type PreResyncKeeper struct {
	replica.NopPart
	r   *replica.Replica
	cfg PreResyncConfig

	note      *note             // nil: no pre-resync snapshot was requested
	done      symlinktree.Entry // the request that was carried out last
	failure   string            // of the last restore
	tried     symlinktree.Stamp // of the switch attach at the last restore
	reviewed  bool              // this round has tried to release or drop the snapshot
	restoring bool
	restored  atomic.Int64 // about so many bytes

	// What the facts of this round describe.
	order symlinktree.Entry
	snap  *snapshot.Snapshot
}

// NewPreResyncKeeper returns the PreResyncKeeper of a resource.
func NewPreResyncKeeper(r *replica.Replica, cfg PreResyncConfig) *PreResyncKeeper {
	k := &PreResyncKeeper{r: r, cfg: cfg}
	var err error
	if k.note, err = k.loadNote(); err != nil && cfg.Storage.Get(snapshot.PreResyncSnapshotName) != nil {
		k.note = &note{Time: r.Tree.Clock().Now(), Why: "its description cannot be read: " + err.Error()}
	}
	return k
}

// UsesDisk reports whether a restore has the disk open.
func (k *PreResyncKeeper) UsesDisk() bool { return k.restoring }

// content returns the pre-resync snapshot, or why there is none.
func (k *PreResyncKeeper) content() (snap *snapshot.Snapshot, why string) {
	snap = k.cfg.Storage.Get(snapshot.PreResyncSnapshotName)
	switch {
	case k.note == nil:
		return nil, ""
	case snap == nil || snap.Info().Token != k.note.Token:
		return nil, cmp.Or(k.note.Why, "its snapshot is gone")
	case snap.Info().Ended != "":
		return nil, snap.Info().Detail
	}
	return snap, ""
}

// consistentSize returns the address up to which the replica is consistent.
func (k *PreResyncKeeper) consistentSize(s *symlinktree.Snapshot) int64 {
	if in := plan.ReadMemberState(s, k.r.Res, k.r.Node); in.Consistent() {
		return in.Size
	}
	return diskstate.ConsistentSize(s, k.r.Res, k.r.Node)
}

// superseded reports whether the replica is consistent, at least with the volumes of the pre-resync snapshot.
func (k *PreResyncKeeper) superseded(s *symlinktree.Snapshot) bool {
	size := k.consistentSize(s)
	return size > 0 && (k.note == nil || size >= min(k.note.Size, diskstate.ReadSizes(s, k.r.Res, k.r.Node).Replica))
}

// Prepare permits another attempt to release the snapshot.
func (k *PreResyncKeeper) Prepare(*symlinktree.Snapshot) { k.reviewed = false }

// Collect adds the facts for package plan.
func (k *PreResyncKeeper) Collect(s *symlinktree.Snapshot, f *plan.Facts) {
	k.snap = nil
	if err := snapshot.PreResyncSnapshotLacksRoom(k.cfg.Storage.Store); err != nil {
		f.PreResyncLacksRoom = err.Error()
	}
	if f.Busy != "" {
		return
	}
	f.PreResyncReview = k.reviewFacts(s)
	order, ok := s.Entry(schema.KeptStateOrder.Of(k.r.Res, k.r.Node).Path)
	ordered := ok && !order.IsDeleted() && order.Stamp != k.done.Stamp
	restored := k.note != nil && k.note.Restored
	if !ordered && !restored {
		return
	}
	if !k.r.Member() || !k.r.Confirmed(s) {
		return
	}
	k.order = k.done
	if ordered {
		k.order = order
	}
	k.snap, _ = k.content()
	attach := schema.Attach.Of(k.r.Res, k.r.Node).Read(s)
	f.PreResync = &plan.PreResyncFacts{
		Ordered:    ordered,
		Unfinished: restored && attach.Stamp != k.tried,
		Exists:     k.snap != nil,
		Superseded: k.superseded(s),
		DiskOpen:   k.r.Engine() != nil,
	}
}

// Execute carries out the actions of package plan.
func (k *PreResyncKeeper) Execute(s *symlinktree.Snapshot, a plan.Action) (background replica.Transition, handled bool) {
	switch a := a.(type) {
	case plan.KeepPreResync:
		if a.Again {
			return k.keepAgainStep(s, k.order), true
		}
		return k.keepStep(s, k.order), true
	case plan.RestorePreResync:
		k.tried = schema.Attach.Of(k.r.Res, k.r.Node).Read(s).Stamp
		return k.restoreStep(k.snap, k.order), true
	case plan.ReleasePreResync:
		k.noteReview(k.release(a))
		return nil, true
	case plan.EndPreResync:
		k.noteReview(k.end(a))
		return nil, true
	case plan.DropRestoreOrder:
		k.done = k.order
		return nil, true
	}
	return nil, false
}

// Finish writes the status link, and then deletes a request that is done. It follows the other status links of a round.
func (k *PreResyncKeeper) Finish(s *symlinktree.Snapshot, _ *plan.Facts, _ message.Set) {
	if link := schema.KeptState.Of(k.r.Res, k.r.Node); k.note != nil && k.r.Member() {
		k.r.Put(link.To(k.status(s)))
	} else if link.Exists(s) {
		k.r.Delete(link.Path)
	}
	if k.done.Path == "" {
		return
	}
	if _, err := k.r.Tree.Replace(k.done, symlinktree.Deleted); err != nil && !errors.Is(err, symlinktree.ErrStale) {
		k.r.Log.Error("cannot delete link", logkey.Path, k.done.Path, logkey.Err, err)
		return
	}
	k.done = symlinktree.Entry{}
}

func (k *PreResyncKeeper) status(s *symlinktree.Snapshot) schema.Kept {
	v := schema.Kept{At: k.note.at.String(), Time: k.note.Time, Links: k.note.FirstLink, Wrong: k.note.Wrong}
	switch snap, why := k.content(); {
	case k.restoring:
		v.Phase, v.Bytes = schema.StateRestoring, k.restored.Load()
	case k.note.Restored && k.superseded(s):
		v.Phase = schema.StateRestored
	case snap == nil:
		v.Phase = schema.StateLost
		v.Links = 0
		v.Why = why
	default:
		v.Phase = schema.StateKept
		v.Bytes = rough(snap.Info().Bytes)
		v.Why = k.failure
	}
	return v
}

// rough rounds an amount down by less than an eighth, and by less than 64 MiB. Each change of a link costs all members a
// round.
func rough(bytes int64) int64 {
	dropped := min(max(0, bits.Len64(uint64(bytes))-4), 26)
	return bytes >> dropped << dropped
}
