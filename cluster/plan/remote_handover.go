package plan

import (
	"fmt"
	"slices"

	"mars/cluster/model/remote"
	"mars/internal/format/schema"
)

// steerHandover starts, cancels and completes the live handover of a primary.
func (p *remotePlanner) steerHandover() {
	goal := p.goal()
	if p.handsOver {
		hasAttachment := schema.OpenOrder.Of(p.Res, p.node).Exists(p.Tree) // close-device can end it
		if p.Live.Running.Goal != goal || !hasAttachment {
			p.Emit(CancelHandover{})
			p.handsOver = false
		}
	}
	switch {
	case goal.To == "":
		p.forgetHandovers()
	case goal.Cause == WriterMoved && p.Live.Followed == p.Writer:
		p.Emit(NoteReturn{From: goal.To})
	case goal.Repeats() && p.Live.RetryWaits:
		// Each attempt slows the writer down.
	default:
		if err := p.pursue(goal); err != nil {
			p.Emit(FailHandover{Goal: goal, Err: err})
			p.handsOver = false
		}
	}
}

// forgetHandovers removes the traces of earlier handovers. A command reads the outcome until it deletes its request.
func (p *remotePlanner) forgetHandovers() {
	if p.Live.Retried {
		p.Emit(ResetRetry{})
	}
	if p.Live.Outcome != (schema.ServingState{}) && !schema.LiveOrder.Of(p.Res).Exists(p.Tree) {
		p.Emit(ForgetOutcome{})
	}
}

// pursue adds the next step of a handover, or returns why it fails. After HandOver the primary role moves like after
// any other designation.
func (p *remotePlanner) pursue(goal HandoverGoal) error {
	if err := p.check(goal.LiveHandover); err != nil {
		return err
	}
	if !p.handsOver {
		p.Emit(StartHandover{Goal: goal})
		p.handsOver = true
		return nil
	}
	switch h := p.Live.Running; {
	case !h.Started && p.readyToCatchUp(h):
		p.Emit(CatchUp{})
	case !h.Started && h.Expired:
		return fmt.Errorf("the device on %s is not ready to forward its requests", p.node)
	case h.Err != nil:
		return h.Err
	case h.CaughtUp && !p.MayTransition(): // the demotion could not follow at once
		p.Emit(ResumeWrites{})
	case h.CaughtUp:
		p.Preempt(HandOver{})
		p.handsOver = false
	}
	return nil
}

// check refuses a handover by the rules that marsadm asks, too.
func (p *remotePlanner) check(h schema.LiveHandover) error {
	if err := p.Live.Refusal(h); err != nil {
		return err
	}
	if !p.runs(h.To) {
		return fmt.Errorf("%s is unreachable", h.To)
	}
	return nil
}

func (p *remotePlanner) readyToCatchUp(h *RunningHandover) bool {
	forwards := p.Own != nil && p.Own.Primary == p.node
	return forwards && !p.WriterDue && p.MayTransition() && !p.awaitsProbes(h)
}

// awaitsProbes reports whether a diskless client has yet to publish its probe. LiveFacts.Refusal judges the results.
func (p *remotePlanner) awaitsProbes(h *RunningHandover) bool {
	if h.ProbesOverdue && h.Goal.Cause != DisklessClientStranded { // that cause needs the diskless client's answer
		return false
	}
	return slices.ContainsFunc(p.Attachments, func(o remote.Attachment) bool {
		pending := o.NeedsLineTo(h.Goal.To) && o.State.Probed != h.Began
		return pending && p.runs(o.Host)
	})
}
