package worker

import (
	"context"

	"mars/cluster/daemon/export"
	"mars/cluster/daemon/pitr"
	"mars/cluster/daemon/replica"
	"mars/cluster/daemon/snapshots"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/message"
	"mars/cluster/model/remote"
	"mars/cluster/plan"
	"mars/internal/storage/snapshot"
	"mars/symlinktree"
)

// pitrPart connects point-in-time recovery with the role of this node and with its device.
type pitrPart struct {
	replica.NopPart
	resource
	pitr    *pitr.Controller
	devices *export.DeviceSet
	step    *step
	alone   func() bool // no member can be promoted automatically
}

// Collect counts the users of a device for whose removal a rollback waits.
func (p pitrPart) Collect(_ *symlinktree.Snapshot, f *plan.Facts) {
	facts := &f.Rewind
	facts.Wanted = p.pitr.WantsClosed()
	awaitsClose := f.Withheld && facts.Wanted
	if f.Busy != "" || !awaitsClose || !p.devices.Exported() {
		return
	}
	p.devices.Reserve(plan.RewindReason)
	var now plan.Facts // counted again, because no client can connect any more
	p.devices.Facts(&now)
	facts.AwaitsClose = true
	facts.InUse = now.OpenCount > 0 || len(remote.Attachments(p.Links(), p.Res)) > 0
}

func (p pitrPart) Execute(_ *symlinktree.Snapshot, a plan.Action) (replica.Transition, bool) {
	switch a.(type) {
	case plan.CloseForRewind:
		return p.closeDevice, true
	case plan.RefuseRewind:
		p.pitr.DeviceInUse()
		return nil, true
	}
	return nil, false
}

func (p pitrPart) closeDevice(context.Context) (apply func(), err error) {
	used, err := p.devices.Close()
	if used || err != nil {
		p.pitr.DeviceInUse()
		return nil, err
	}
	return p.devices.Closed, nil
}

// Finish tells the pitr.Controller whether a rollback may write.
func (p pitrPart) Finish(s *symlinktree.Snapshot, f *plan.Facts, _ message.Set) {
	primary := leads(s, p.Res, f)
	deviceGone := f.Withheld && p.step.name == "" && !p.devices.Exists()
	p.pitr.Round(pitr.Device{Primary: primary, Log: f.Current, Hidden: primary && deviceGone && p.alone()})
}

// atBarrier decides what happens when the disk reaches a barrier; see device.EngineConfig.AtMark.
func (w *Worker) atBarrier(token string) (snapshot.Spec, bool) {
	if snapshot.IsRewindBarrier(token) {
		in := w.MemberState()
		in.Attach = true // a detach also writes back
		return snapshot.Spec{}, snapshots.Refusal(in) == ""
	}
	if len(diskstate.LacksAtPosition(w.Links(), w.Res, w.Node)) > 0 {
		return snapshot.Spec{}, false // old data of a volume without a disk cannot be saved, which would drop all snapshots
	}
	return w.Verifier.AtBarrier(token)
}
