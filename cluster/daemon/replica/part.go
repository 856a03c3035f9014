package replica

import (
	"mars/cluster/model/message"
	"mars/cluster/plan"
	"mars/symlinktree"
)

// Part takes part in the rounds of a worker: it collects facts, and executes the actions that the planners derive from
// them. The goroutine of the worker calls all methods. None of them may wait for a peer.
type Part interface {
	// Prepare begins a round, before any fact is read. It passes on the links that need no decision.
	Prepare(s *symlinktree.Snapshot)
	// Collect adds the facts of the part. It can read those of the parts before it, but must not change them. A round
	// calls it again after each preliminary action.
	Collect(s *symlinktree.Snapshot, f *plan.Facts)
	// Execute carries out an action of this round, or returns the transition that does so in the background. handled is
	// false for the actions of other parts. A part logs or publishes its failures itself.
	Execute(s *symlinktree.Snapshot, a plan.Action) (background Transition, handled bool)
	// Finish ends a round, after the worker has published the status links of the member.
	Finish(s *symlinktree.Snapshot, f *plan.Facts, msgs message.Set)
	// Busy reports whether the part needs rounds although nothing wakes the worker.
	Busy() bool
	// Close ends the work of the part when the worker ends.
	Close()
}

// NopPart is a Part that does nothing. A part embeds it for the methods that it does not need.
type NopPart struct{}

// Prepare does nothing.
func (NopPart) Prepare(*symlinktree.Snapshot) {}

// Collect adds no facts.
func (NopPart) Collect(*symlinktree.Snapshot, *plan.Facts) {}

// Execute handles no action.
func (NopPart) Execute(*symlinktree.Snapshot, plan.Action) (Transition, bool) { return nil, false }

// Finish does nothing.
func (NopPart) Finish(*symlinktree.Snapshot, *plan.Facts, message.Set) {}

// Busy returns false.
func (NopPart) Busy() bool { return false }

// Close does nothing.
func (NopPart) Close() {}
