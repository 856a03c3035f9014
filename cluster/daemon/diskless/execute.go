package diskless

import (
	"errors"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/remote"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Execute carries out the actions of package plan.
func (p *Part) Execute(s *symlinktree.Snapshot, a plan.Action) (background replica.Transition, handled bool) {
	switch a := a.(type) {
	case plan.ServeAttachment:
		p.serve()
	case plan.CloseVolumes:
		background = p.closeVolumes()
	case plan.CloseDevice:
		background = p.closeDevices(a.Leftover)
	case plan.RemakeBlock:
		background = p.remakeBlock(a.ReadOnly)
	case plan.FlushAttachment:
		if p.own.Drained() { // otherwise the end of the flush wakes the worker
			p.Wake()
		}
	case plan.EndAttachment:
		p.endAttachment(a.NeedsClaim)
	case plan.LeaveAsClient:
		background = p.leave(a.DeviceStays)
	case plan.GrantRight:
		background = p.grant(a.Writer, a.Log)
	case plan.InheritRight:
		p.WriterLock.Inherit(p.WriterLock.Writer())
	case plan.ClaimDevice:
		background = p.claim
	case plan.CountUsers:
		p.claims.due = a.Successor
		p.claims.counted = min(p.claims.counted, a.Successor)
	default:
		handled = p.executeRoute(s, a)
		if !handled {
			handled = p.executeHandover(s, a)
		}
		return nil, handled
	}
	return background, true
}

// executeRoute carries out the actions on the writer lock and the route. None of them is a transition.
func (p *Part) executeRoute(s *symlinktree.Snapshot, a plan.Action) (handled bool) {
	switch a := a.(type) {
	case plan.ForgetUsers:
		_ = p.WriterLock.Claim(func() error { return nil })
	case plan.OpenWriterLock:
		p.openWriterLock()
	case plan.CloseWriterLock:
		p.WriterLock.Close()
	case plan.BeginAttachment:
		p.tried = true
		p.problem = p.open(s, a)
	case plan.RevokeAttachment:
		p.own.revoked = true
		p.own.Revoke(errors.New(a.Reason))
	case plan.DropOpenOrder:
		p.problem = p.Tree.Delete(schema.OpenOrder.Of(p.Res, p.Node).Path)
	case plan.UseEngine:
		if eng := p.Engine(); eng != nil {
			p.Route.UseEngine(p.Space(eng))
		}
	case plan.ForwardTo:
		p.own.Steer(a.Primary)
	case plan.ForgetFailures:
		p.own.ForgetFailures()
	default:
		return false
	}
	return true
}

// executeHandover carries out the actions of a live handover. None of them is a transition.
func (p *Part) executeHandover(s *symlinktree.Snapshot, a plan.Action) (handled bool) {
	running := p.live.running
	switch a := a.(type) {
	case plan.StartHandover:
		if err := p.startHandover(a.Goal, remote.Attachments(s, p.Res)); err != nil {
			p.failHandover(a.Goal, err)
		}
	case plan.CatchUp:
		running.started = true
		go running.run()
	case plan.ResumeWrites:
		running.resume()
		running.started = false
		running.caughtUp = false
	case plan.HandOver:
		if err := p.handOver(running); err != nil {
			p.failHandover(running.HandoverGoal, err)
		}
		p.live.stop()
		p.Wake() // after an error the next round opens the writer lock again
	case plan.CancelHandover, plan.AbandonHandover:
		p.live.stop()
	case plan.HurryHandover:
		p.hurry(a.On)
	case plan.StartProbe:
		p.startProbe(a)
	case plan.StopProbe:
		p.probe.stop()
		p.probe = nil
	case plan.FailHandover:
		p.failHandover(a.Goal, a.Err)
	case plan.ForgetOutcome:
		p.live.published = schema.ServingState{}
	case plan.ResetRetry:
		p.live.retry.OK()
	case plan.ReturnRole:
		p.returnRole(a.To)
	case plan.NoteReturn:
		p.live.followed = 0
		p.live.published.Problem = a.From + " has returned the primary role"
		p.live.retry.Fail(p.live.published.Problem, p.Wake)
	case plan.AllowStop:
		p.stop.end()
	default:
		return false
	}
	return true
}
