// Package plan decides what the worker of a resource does next. Decide takes the links of the tree and the Facts of
// this node, and returns actions and messages. It has no I/O, no clock and no state.
//
// The name of a file begins with its subject. replica_*.go plans the replication itself, and replica_planners.go lists
// all planners in the order in which Decide asks them. Each adds its actions to one Decision.
package plan
