// Package status derives the state of each resource and each node, as one node sees it. The views, why, check and JSON
// of marsadm render these reports. marsd uses them for its own messages. Nothing else derives a state.
//
// This package is not meant for other programs: use mars/cluster/admin. Its exported names stay, so that programs
// written for a released version compile.
//
// # Guarantees
//
// It reads a snapshot of the tree and the facts in Context. It has no clock, takes no lock and changes nothing.
//
// # Non-guarantees
//
// The last report of a silent member can be outdated. Reports tell how long a member has been silent.
package status
