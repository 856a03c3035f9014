package scrub

import (
	"fmt"
	"slices"
	"strings"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/buildtag"
	"mars/cluster/model/verifystate"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/storage/editsign"
	"mars/internal/storage/extent"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// This file follows a sign that another program has written a closed disk. The member publishes the sign, and the
// primary starts a scrub. See verifystate.Edit.

// editRetryTimeouts is the pause after a comparison that has failed or was stopped, in multiples of Config.Timeout.
const editRetryTimeouts = 6

// NewEditSigns returns the store that notices an edit of the closed disk of a resource.
func NewEditSigns(r *replica.Replica) *editsign.Store {
	return editsign.New(editsign.Config{
		FS:            r.FS,
		Log:           r.Log,
		Record:        localFile(r, schema.ClosedDiskFile),
		ScrubSums:     []string{localFile(r, schema.AgreedFile), localFile(r, schema.NextAgreedFile), localFile(r, schema.ScannedFile)},
		Era:           buildtag.Era(r.Links(), r.Node),
		LastWriteback: schema.Replay.Of(r.Res, r.Node).Read(r.Links()).Stamp.Time(),
		NoteEdit:      func() { noteEdit(r) },
		NoteChange:    func(chunk extent.Range) { noteChange(r, chunk) },
	})
}

// noteEdit publishes a sign unless a comparison could tell nothing new.
func noteEdit(r *replica.Replica) {
	s, res, node := r.Links(), r.Res, r.Node
	in := plan.ReadMemberState(s, res, node)
	members := symlinktree.Members(s, res)
	isAdopted := in.Primary == node && in.GiveUp == in.DiskPosition().String()
	differsAlready := verifystate.HasWrongContent(verifystate.Verdicts(s, res, members)[node])
	if len(members) < 2 || !in.Consistent() || isAdopted || differsAlready {
		return
	}
	r.Log.Warn("another program may have written to the closed disk: a scrub compares it with the other copies", logkey.Path, in.Disk)
	if err := r.Tree.SetDurable(schema.EditSign.Of(res, node).To(r.Tree.Clock().Now())); err != nil {
		r.Log.Error("cannot publish the sign of an edit; run marsadm verify", logkey.Err, err)
	}
}

// withdrawSign deletes the sign of an edit on this node, if it is older than a stamp.
func (e *env) withdrawSign(before symlinktree.Stamp) error {
	link := replica.OwnedBy(e.r, schema.EditSign.Of(e.r.Res, e.r.Node))
	if sign := link.Read(); sign.State != schema.Present || sign.V >= before {
		return nil
	}
	return link.Delete()
}

// withdrawSettledSign deletes a sign that no longer counts.
func (e *env) withdrawSettledSign(s *symlinktree.Snapshot) {
	sign := schema.EditSign.Of(e.r.Res, e.r.Node).Get(s)
	if sign != 0 && verifystate.EditOf(s, e.r.Res, e.r.Node) == verifystate.NoEdit {
		_ = e.withdrawSign(sign + 1) // the next round tries again
	}
}

// editDue reports whether a scrub has to start for the members whose disks may have been edited.
func (l *leader) editDue(s *symlinktree.Snapshot, suspects []string) bool {
	res := l.r.Res
	if len(suspects) == 0 || schema.IsEmergency.Of(res, l.r.Node).Get(s) {
		return false
	}
	view := l.survey(s)
	ready := slices.DeleteFunc(symlinktree.Members(s, res), func(m string) bool { return view.obstacle(m) != "" })
	var sign symlinktree.Stamp
	for _, m := range ready {
		if slices.Contains(suspects, m) {
			sign = max(sign, schema.EditSign.Of(res, m).Get(s))
		}
	}
	if sign == 0 || len(ready) < 2 {
		return false
	}
	last := schema.Verify.Of(res).Read(s)
	if last.State != schema.Present || last.Stamp < sign {
		return true
	}
	pause := editRetryTimeouts * l.cfg.Timeout
	isBack := func(m string) bool { return hasMissed(view.state(m).Verdict(), last.V) }
	if last.V.Mode != schema.VerifyStop && slices.ContainsFunc(ready, isBack) {
		pause = l.cfg.Grace
	}
	return l.cfg.Age(last.Stamp) >= pause
}

// hasMissed reports whether a copy was absent from a scrub for a passing reason, or was copied again since.
func hasMissed(v schema.VerifyVerdict, scrub schema.VerifyOrder) bool {
	passing := []schema.VerifyReason{
		schema.ReasonUnreachable, schema.ReasonDetached, schema.ReasonInconsistent, schema.ReasonSplitBrain,
		schema.ReasonBeforeGap, schema.ReasonPaused, schema.ReasonDelayed, schema.ReasonOtherSize, schema.ReasonCopied,
	}
	return v.Order < scrub.Token || slices.Contains(passing, v.Reason)
}

// holdRepair reports whether a repair must not run, because it names no side and a comparison has found an edit. It then
// notes the reason in the verdicts.
func (e *env) holdRepair(run schema.VerifyRun, c census, found verdicts) bool {
	if !run.Order.Mode.FollowsEvidence() || run.Phase == schema.PhaseRecheck {
		return false
	}
	s := e.r.Links()
	edited := slices.DeleteFunc(c.names(), func(m string) bool { return !verifystate.BlocksRepair(s, e.r.Res, m, found[m]) })
	if len(edited) == 0 {
		return false
	}
	noteNotRepaired(found, fmt.Sprintf("the disk of %s was changed while it was closed", strings.Join(edited, ", ")))
	return true
}
