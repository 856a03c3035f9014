package plan

import (
	"fmt"

	"mars/internal/format/schema"
)

// The actions that discard a pre-resync snapshot.
type (
	// ReleasePreResync deletes a pre-resync snapshot that the replica does not need any more.
	ReleasePreResync struct {
		Preliminary
		Snapshot bool // delete its content
		Note     bool // delete its description
	}
	// EndPreResync marks a snapshot as lost, because its restore would give no usable replica.
	EndPreResync struct {
		Preliminary
		Why          string
		OtherDisk    bool // a disk may have been exchanged
		AllSnapshots bool // the other snapshots end, too
	}
)

func (a ReleasePreResync) String() string {
	return fmt.Sprintf("release kept state snapshot=%t note=%t", a.Snapshot, a.Note)
}

func (a EndPreResync) String() string {
	if a.AllSnapshots {
		return "end all snapshots: " + a.Why
	}
	return "end kept state: " + a.Why
}

// reviewPreResync returns the action that discards a snapshot which the open replica does not need any more, or cannot restore;
// nil if the snapshot stays.
func reviewPreResync(d *Decision) preliminaryAction {
	kept := d.Facts.PreResyncReview
	switch {
	case kept == nil:
		return nil
	case HasLeft(d.Tree, d.Res, d.Facts.Node):
		return ReleasePreResync{Note: true}
	case !kept.DiskOpen:
		return nil
	case !kept.Superseded:
		return checkVolumes(d, kept)
	case !kept.JustRestored:
		return ReleasePreResync{Snapshot: kept.HasSnapshot, Note: true}
	case kept.HasSnapshot:
		return ReleasePreResync{Snapshot: true} // the note tells a repeated failover of the restore
	}
	return nil
}

// checkVolumes discards a snapshot that does not fit the volumes and disks of the replica.
func checkVolumes(d *Decision, kept *PreResyncReviewFacts) preliminaryAction {
	if !kept.Exists {
		return nil
	}
	now := kept.Layout
	zeroed := schema.GrownByZeroes.Of(d.Res).Get(d.Tree)
	newPartIsZero := zeroed.From <= kept.Size && zeroed.To >= now.Size()
	switch {
	case !now.Cut(kept.Size).Same(kept.PreResyncLayout.Cut(kept.Size)):
		return EndPreResync{Why: "the volumes have changed"}
	case now.IsPlain() && now.Size() > kept.Size && !newPartIsZero:
		return EndPreResync{Why: "the device has grown by content that only the primary had"}
	case !now.IsPlain() && now.FirstWithout(kept.Disks) < kept.Size: // the engine would accept any disk for it later
		return EndPreResync{Why: "the disk of a volume was missing during the sync", OtherDisk: true, AllSnapshots: !kept.RetainsRecoveryWindow}
	}
	return nil
}
