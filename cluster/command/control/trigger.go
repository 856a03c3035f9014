package control

import (
	"fmt"
	"slices"

	"mars/cluster/command/change"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Codes of the link trigger, which are those of the original.
const (
	ExchangeChanges = 3 // with all peers
	ExchangeTrees   = 8 // fetch the whole trees of all peers
)

// Trigger asks marsd to read the tree now, to publish its time and to exchange links with all peers. It wakes the
// resource of the session, or all resources if the session has none.
func (s *Session) Trigger(code int) error {
	if s.Res == "" {
		return s.triggerAll(code)
	}
	return s.triggerOnly(code, s.Res)
}

// triggerFor triggers marsd after a batch. It also wakes the resources that the batch has changed.
func (s *Session) triggerFor(code int, batch []change.Op) error {
	list := []symlinktree.Resource{s.Res}
	for _, o := range batch {
		r := schema.Find(o.Path).Res
		if r == "" && s.Res == "" {
			return s.triggerAll(code)
		}
		list = append(list, r)
	}
	slices.Sort(list)
	return s.triggerOnly(code, slices.Compact(list)...)
}

// triggerOnly wakes no other resources than these. It ignores empty names.
func (s *Session) triggerOnly(code int, resources ...symlinktree.Resource) error {
	if s.DryRun {
		return s.triggerAll(code)
	}
	for _, r := range resources {
		if r == "" {
			continue
		}
		if err := s.Tree.Touch(schema.WakeRequest.Of(s.Node, r).To("1")); err != nil {
			return s.explainWrite(err)
		}
	}
	return s.explainWrite(s.Tree.Touch(schema.AskRequest.Of(s.Node).To(fmt.Sprint(code))))
}

func (s *Session) triggerAll(code int) error {
	if s.DryRun {
		s.PlanStep("would execute trigger '%d'", code)
		return nil
	}
	return s.explainWrite(s.Tree.Touch(schema.Trigger.Of(s.Node).To(fmt.Sprint(code))))
}
