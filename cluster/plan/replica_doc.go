package plan

// This part of the package decides what the worker of a resource does next. Decide takes the links of the tree and the facts
// of this node, and returns actions and messages. It plans the replication itself, and calls the planners of the
// features in the order of planners.go. It has no I/O, no clock and no state.
