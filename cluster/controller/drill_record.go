package controller

import (
	"errors"
	"strings"
	"time"

	"mars/cluster/command/ops"
	"mars/cluster/model/drill"
	"mars/cluster/model/service"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// maxCause is how many bytes of a cause the link keeps. It has two of them.
const maxCause = 200

func causeText(cause error) string {
	text := strings.Join(strings.Fields(cause.Error()), " ")
	return strings.ToValidUTF8(text[:min(len(text), maxCause)], "")
}

var errLeft = errors.New("the node has left the resource")

// update changes the state of this node. A node that has left the resource writes no links there.
func (n *controller) update(r symlinktree.Resource, change func(*schema.DrillState)) error {
	if !n.isMember(r) {
		return errLeft
	}
	link := schema.Drilled.Of(r, n.node)
	state := link.Get(n.Tree)
	change(&state)
	return n.Tree.Set(link.To(state))
}

func (n *controller) now() symlinktree.Stamp {
	return symlinktree.Stamp(n.Env.WithDefaults().Now().UnixNano())
}

func (n *controller) recordBegin(r symlinktree.Resource, plan drill.Plan) error {
	return n.update(r, func(s *schema.DrillState) {
		s.Began = n.now()
		s.Attempt = plan.Stamp
		s.Request = schema.DrillRequest.Of(r, n.node).Get(n.Tree)
	})
}

// recordResult writes the link of all failover tests first, because a command that waits reads it after the other one.
func (n *controller) recordResult(r symlinktree.Resource, plan drill.Plan, result schema.Rehearsal, failure error) error {
	if !n.isMember(r) {
		return errLeft
	}
	if err := n.Tree.Set(schema.Rehearsed.Of(r, n.node).To(result)); err != nil {
		return err
	}
	err := n.update(r, func(s *schema.DrillState) {
		*s = schema.DrillState{Request: s.Request, Ended: result.Time, Schedule: plan.Stamp}
		if failure != nil {
			s.Failure = causeText(failure)
		}
	})
	if err != nil {
		return err
	}
	steps := drill.Trial{Service: service.For(n.Tree.Snapshot(), r, n.node), Check: plan.Check}.Steps()
	if failure != nil {
		n.Log.Warn("a drill has failed", logkey.Resource, string(r), logkey.Err, failure)
		ops.SubmitDrill(n.Session("rehearse", r), eventlog.Failed, result.Took, steps, "has failed: "+causeText(failure))
		return nil
	}
	n.Log.Info("a drill has passed", logkey.Resource, string(r))
	ops.SubmitDrill(n.Session("rehearse", r), eventlog.Succeeded, result.Took, steps, "has passed")
	return nil
}

// recordInterruption records a drill without a result. took is 0 if it is not known.
func (n *controller) recordInterruption(r symlinktree.Resource, cause error, took time.Duration) error {
	err := n.update(r, func(s *schema.DrillState) {
		s.Began = 0
		s.Interrupted = n.now()
		s.Interruption = causeText(cause)
	})
	if err != nil && !errors.Is(err, errLeft) {
		return err
	}
	n.Log.Info("a drill was interrupted", logkey.Resource, string(r), logkey.Err, cause)
	ops.SubmitDrill(n.Session("rehearse", r), eventlog.Interrupted, took, "", "was interrupted: "+causeText(cause))
	return nil
}

func (n *controller) isMember(r symlinktree.Resource) bool {
	return status.IsMember(n.Tree.Snapshot(), string(r), n.node)
}
