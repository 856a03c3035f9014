// Package status derives the state of each resource and each node, as one node sees it, and finds what is wrong. It
// exists so that all outputs agree: the views, why, check and JSON of marsadm render these reports, marsd uses them for
// its own messages, and nothing else derives a state.
//
// A Context is the view that one node has of the cluster. Reports are one use of it; the rules of the commands also ask
// it who is alive, and which copy is best.
//
// The name of a file begins with its subject. Each feature declares its conditions in a table of its own, and has
// functions that search for them. find.go calls these in the order in which problems should be repaired.
//
// # Guarantees
//
// It reads a snapshot of the tree and the facts in Context. It has no clock, takes no lock and changes nothing.
//
// # Non-guarantees
//
// The last report of an unreachable member can be outdated. Reports tell how long a member has been unreachable.
package status
