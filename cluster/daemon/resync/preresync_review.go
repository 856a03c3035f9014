package resync

import (
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// reviewFacts returns the facts by which the planner reviews the snapshot.
func (k *PreResyncKeeper) reviewFacts(s *symlinktree.Snapshot) *plan.PreResyncReviewFacts {
	store := k.cfg.Storage.Store
	hasSnapshot := store.Get(snapshot.PreResyncSnapshotName) != nil
	if k.reviewed || (k.note == nil && !hasSnapshot) {
		return nil
	}
	eng := k.r.Engine()
	if eng == nil {
		return &plan.PreResyncReviewFacts{HasSnapshot: hasSnapshot}
	}
	content, _ := k.content()
	facts := &plan.PreResyncReviewFacts{
		HasSnapshot:           hasSnapshot,
		DiskOpen:              true,
		Exists:                content != nil,
		Superseded:            k.superseded(s),
		Layout:                eng.Layout(),
		RetainsRecoveryWindow: snapshot.RecoveryWindowOf(store).On(),
	}
	if !facts.Layout.IsPlain() {
		facts.Disks = eng.DiskSizes()
	}
	if k.note != nil {
		st := eng.Status()
		facts.JustRestored = k.note.Restored && st.Applied == k.note.at && st.Mode != device.Logging
		facts.Size = k.note.Size
		facts.PreResyncLayout = k.note.layout
	}
	return facts
}

// noteReview takes the result of release or end. After a failure the next round tries again.
func (k *PreResyncKeeper) noteReview(err error) {
	k.reviewed = true
	if err != nil {
		k.r.Log.Error("cannot release the pre-resync snapshot", logkey.Err, err)
	}
}

func (k *PreResyncKeeper) release(a plan.ReleasePreResync) error {
	if a.Snapshot {
		if err := k.r.Sync(); err != nil { // a power cut must not make the replica inconsistent again
			return err
		}
		if err := k.cfg.Storage.Store.Delete(snapshot.PreResyncSnapshotName); err != nil {
			return err
		}
	}
	if !a.Note {
		return nil
	}
	k.note = nil
	k.failure = ""
	return k.r.Remove(k.r.Path(schema.KeptStateFile))
}

func (k *PreResyncKeeper) end(a plan.EndPreResync) error {
	store := k.cfg.Storage.Store
	cause := snapshot.ByFullSync
	if a.OtherDisk {
		cause = snapshot.ByOtherDisk
	}
	if a.AllSnapshots {
		return store.EndAll(cause, a.Why)
	}
	return snapshot.EndPreResyncSnapshot(store, cause, a.Why)
}
