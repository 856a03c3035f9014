package diskless

import (
	"errors"

	"mars/cluster/internal/daemon/replica"
	"mars/cluster/internal/model/remote"
	"mars/cluster/internal/planning"
	"mars/cluster/internal/planning/remoteplan"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Execute carries out the actions of package remoteplan.
func (p *Part) Execute(s *symlinktree.Snapshot, a planning.Action) (background replica.Transition, handled bool) {
	switch a := a.(type) {
	case remoteplan.ServeAttachment:
		p.serve()
	case remoteplan.CloseVolumes:
		background = p.closeVolumes()
	case remoteplan.CloseDevice:
		background = p.closeDevices(a.Leftover)
	case remoteplan.RemakeBlock:
		background = p.remakeBlock(a.ReadOnly)
	case remoteplan.FlushAttachment:
		if p.own.Drained() { // otherwise the end of the flush wakes the worker
			p.Wake()
		}
	case remoteplan.EndAttachment:
		p.endAttachment(a.NeedsClaim)
	case remoteplan.Leave:
		background = p.leave(a.DeviceStays)
	case remoteplan.Grant:
		background = p.grant(a.Writer, a.Log)
	case remoteplan.InheritRight:
		p.WriterLock.Inherit(p.WriterLock.Writer())
	case remoteplan.ClaimDevice:
		background = p.claim
	case remoteplan.CountUsers:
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
func (p *Part) executeRoute(s *symlinktree.Snapshot, a planning.Action) (handled bool) {
	switch a := a.(type) {
	case remoteplan.ForgetUsers:
		_ = p.WriterLock.Claim(func() error { return nil })
	case remoteplan.OpenWriterLock:
		p.openWriterLock()
	case remoteplan.CloseWriterLock:
		p.WriterLock.Close()
	case remoteplan.BeginAttachment:
		p.tried = true
		p.problem = p.open(s, a)
	case remoteplan.RevokeAttachment:
		p.own.revoked = true
		p.own.Revoke(errors.New(a.Reason))
	case remoteplan.DropOpenOrder:
		p.problem = p.Tree.Delete(schema.OpenOrder.Of(p.Res, p.Node).Path)
	case remoteplan.UseEngine:
		if eng := p.Engine(); eng != nil {
			p.Route.UseEngine(p.Space(eng))
		}
	case remoteplan.ForwardTo:
		p.own.Steer(a.Primary)
	case remoteplan.ForgetFailures:
		p.own.ForgetFailures()
	default:
		return false
	}
	return true
}

// executeHandover carries out the actions of a live handover. None of them is a transition.
func (p *Part) executeHandover(s *symlinktree.Snapshot, a planning.Action) (handled bool) {
	running := p.live.running
	switch a := a.(type) {
	case remoteplan.StartHandover:
		if err := p.startHandover(a.Goal, remote.Attachments(s, p.Res)); err != nil {
			p.failHandover(a.Goal, err)
		}
	case remoteplan.CatchUp:
		running.started = true
		go running.run()
	case remoteplan.ResumeWrites:
		running.resume()
		running.started = false
		running.caughtUp = false
	case remoteplan.HandOver:
		if err := p.handOver(running); err != nil {
			p.failHandover(running.HandoverGoal, err)
		}
		p.live.stop()
		p.Wake() // after an error the next round opens the writer lock again
	case remoteplan.CancelHandover, remoteplan.AbandonHandover:
		p.live.stop()
	case remoteplan.Hurry:
		p.hurry(a.On)
	case remoteplan.StartProbe:
		p.startProbe(a)
	case remoteplan.StopProbe:
		p.probe.stop()
		p.probe = nil
	case remoteplan.FailHandover:
		p.failHandover(a.Goal, a.Err)
	case remoteplan.ForgetOutcome:
		p.live.published = schema.ServingState{}
	case remoteplan.ResetRetry:
		p.live.retry.OK()
	case remoteplan.ReturnRole:
		p.returnRole(a.To)
	case remoteplan.NoteReturn:
		p.live.followed = 0
		p.live.published.Problem = a.From + " has returned the primary role"
		p.live.retry.Fail(p.live.published.Problem, p.Wake)
	case remoteplan.AllowStop:
		p.stop.end()
	default:
		return false
	}
	return true
}
