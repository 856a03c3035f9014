package worker

import (
	"cmp"
	"errors"

	"mars/cluster/model/membership"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// A worker belongs to one membership, which the link local-H/held names. When that membership has ended, the worker
// treats its node as a former member, whatever the tree says: it writes back, closes, cleans up, and releases the
// membership. The next membership gets a new worker. Only the worker of a diskless client takes a new membership
// itself, because its device has to stay.

// heldMember is the membership of a worker. Its phase is empty while the worker has had none.
type heldMember struct {
	schema.HeldMember
	clean     bool // the last round has found nothing more to clean up
	succeeded bool // it has found a later membership
	deleted   bool // a round has found the resource deleted; cron can remove the links that show this
}

func (h *heldMember) ending() bool {
	return h.Phase == schema.HeldInUse || h.Phase == schema.HeldClosing
}

// followMembership notices that the membership has ended, or takes the first one.
func (w *Worker) followMembership() {
	w.leaveDeleted()
	switch held := &w.held; {
	case held.Phase == schema.HeldActive:
	case !schema.Disk.Of(w.Res, w.Node).Exists(w.Tree):
		return
	case held.Phase == "", w.hasSuccessor() && w.Remote.IsDisklessClient():
		w.takeMembership()
	default:
		return
	}
	if s := w.Tree.Snapshot(); membership.Ended(s, w.Res, w.Node, w.held.HeldMember) {
		w.Log.Info("the membership has ended", "id", w.held.ID)
		w.setPhase(schema.HeldClosing)
	} else if schema.Disk.Of(w.Res, w.Node).Exists(s) {
		w.setPhase(schema.HeldActive) // again, if the link could not be written or was removed
	}
}

// leaveDeleted ends a membership in a deleted resource without waiting for its tombstone.
func (w *Worker) leaveDeleted() {
	ofDeleted := func() (symlinktree.Entry, bool) {
		s := w.Tree.Snapshot()
		disk, known := s.Entry(schema.Disk.Of(w.Res, w.Node).Path)
		return disk, known && !disk.IsDeleted() && membership.OfDeleted(s, w.Res, w.Node)
	}
	if disk, deleted := ofDeleted(); deleted && w.rescan() {
		_, deleted = ofDeleted()
		if deleted {
			w.deleteUnchanged(disk)
		}
	}
}

// takeMembership binds the worker to the present membership.
func (w *Worker) takeMembership() {
	w.rescan()
	s := w.Tree.Snapshot()
	m := schema.MemberID.Of(w.Res, w.Node).Get(s)
	w.held = heldMember{HeldMember: schema.HeldMember{ID: m.ID, Resource: cmp.Or(m.Resource, schema.ResourceID.Of(w.Res).Get(s))}}
	w.setPhase(schema.HeldActive)
	w.rescan() // a command that has not seen the link yet may have ended this membership, and begun the next one
}

// setPhase stores the phase. A failure is logged, and the next round tries again.
func (w *Worker) setPhase(phase schema.HeldPhase) {
	if (phase == schema.HeldInUse) != (w.held.Phase == schema.HeldInUse) {
		defer w.shared.Node.PublishFormerResources()
	}
	w.held.Phase = phase
	if link := schema.Held.Of(w.Res, w.Node); !link.Is(w.Tree, w.held.HeldMember) {
		if err := w.Tree.SetDurable(link.To(w.held.HeldMember)); err != nil {
			w.Log.Error("cannot write link", logkey.Path, link.Path, logkey.Err, err)
		}
	}
}

// ownLinks returns the links for a round. They show no membership but that of the worker.
func (w *Worker) ownLinks() *symlinktree.Snapshot {
	s := w.Links()
	if w.held.Phase == schema.HeldActive || !schema.Disk.Of(w.Res, w.Node).Exists(s) {
		return s
	}
	return membership.AsFormer(s, w.Res, w.Node)
}

// rescan reads the links of this node from the file system, because memory gets those of marsadm late and in any order.
// The directory with the ID comes last, so the ID is at least as new as the other links. It reports success.
func (w *Worker) rescan() bool {
	_, err := w.Tree.Rescan(w.Res.Dir(), schema.TodoDir.Of(w.Res, w.Node).Path)
	if err == nil {
		_, err = w.Tree.Rescan(schema.StatusDir.Of(w.Res, w.Node).Path)
	}
	if err != nil {
		w.Log.Error("cannot read the links", logkey.Path, w.Dir(), logkey.Err, err)
	}
	return err == nil
}

// finishBeginning notes that the membership has all its links, before its disk is used. A repeated command then leaves
// them as they are.
func (w *Worker) finishBeginning(s *symlinktree.Snapshot) error {
	link := schema.MemberID.Of(w.Res, w.Node)
	m := link.Get(s)
	if m.Command == "" {
		return nil
	}
	old, _ := s.Entry(link.Path)
	_, finished := link.To(m.Finished())
	if _, err := w.Tree.Replace(old, finished); err != nil && !errors.Is(err, symlinktree.ErrStale) {
		return err
	}
	return errors.Join(w.Sync(), w.Tree.SyncDir(schema.StatusDir.Of(w.Res, w.Node).Path))
}

// release publishes how far the end of the membership has come.
func (w *Worker) release(f *plan.Facts, keepsRecoveryWindow bool) {
	dev := plan.RoleDeviceOf(f)
	inUse := dev.OpenCount > 0 || dev.HeldInUse
	switch {
	case w.held.ending() && !w.held.clean && inUse:
		w.setPhase(schema.HeldInUse)
	case w.held.ending() && !w.held.clean:
		w.setPhase(schema.HeldClosing)
	case w.held.Phase == "", !w.held.clean:
	case keepsRecoveryWindow && !w.held.succeeded:
		w.setPhase(schema.HeldReleased)
	case w.unlink(schema.Held.Of(w.Res, w.Node).Path):
		w.held.Phase = schema.HeldReleased
	}
	if w.hasSuccessor() {
		w.Wake()
	}
}

// hasSuccessor reports whether the next membership waits for a worker, and nothing of this one is in its way.
func (w *Worker) hasSuccessor() bool {
	return w.held.Phase == schema.HeldReleased && w.held.clean && w.held.succeeded && !schema.Held.Of(w.Res, w.Node).Exists(w.Tree)
}
