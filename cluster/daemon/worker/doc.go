// Package worker brings each resource of a node to the state that the tree asks for. A Set has one Worker for each
// membership or remote attachment. See docs/internals/design/worker.md.
//
// A Worker runs in rounds: facts.go collects the state of the replica, plan.Decide returns the actions, act.go executes
// them, and publish.go writes the status links. The result of an action is a fact of the next round.
//
// # Guarantees
//
// Only one transition at a time uses the disk and the log of a resource. A transition that fails is reported, and
// repeated with growing pauses. A status link is written only after what it says has become true.
//
// # Non-guarantees
//
// A worker does not watch the tree. Its node has to wake it after a change of its links; see Set.Refresh.
package worker
