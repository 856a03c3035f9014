// Package plan decides what a node does for a resource. Decide takes the links of the tree, the facts of this node and
// the histories of all members. It returns actions and messages. It has no I/O, no clock and no state.
//
// This package is not meant for other programs: use mars/cluster/admin. Its exported names stay, so that programs
// written for a released version compile.
package plan
