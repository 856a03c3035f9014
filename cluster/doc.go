// Package cluster runs one node of a cluster. It configures, connects, starts and stops the parts in internal/daemon,
// which exchange the symlink tree with the peers, and bring each resource of this node to the state that the tree asks
// for. See docs/internals/design/node.md.
//
// # From a link to an action
//
// A change of the desired state, such as resource-R/primary, always takes the same way:
//
//  1. The link gets into the tree: symlinktree.Watch reads it from the root, or internal/daemon/peers receives it and
//     internal/daemon/merge merges it.
//  2. dispatch.go wakes the worker of R. It passes no data.
//  3. internal/daemon/worker runs a round: it collects the links and the state of the replica.
//  4. plan.Decide returns the actions. It is pure.
//  5. The worker executes them, and writes the status links.
//
// The result of an action is a fact of the next round; no step calls an earlier one.
//
// # Guarantees
//
// P6: what the tree says about this node became true before it was written: the
// replay position after the disk was flushed, a log length after the log was
// synced, is-primary 0 and is-attached 0 after the device was closed.
//
// P7: a node writes only its own status links and its own logfiles, and nothing
// for a resource that it is no member of any more.
//
// P8: a peer that does not know this node's replay position cannot make this node
// delete a logfile at or after that position.
//
// P9: a fork in the history stops replay and fetch before it. Every node that
// sees the fork reports it, and only an administrator resolves it.
//
// P10: nothing in the write path of a primary waits for a peer, unless a sync mode
// asks for it.
//
// P11: gossip and liveness choose when to check, and from which member to copy. They never decide a role.
//
// P12: transitions that fail are repeated with growing pauses and reported; every
// network wait has a deadline.
//
// P13: a link with an unreadable value changes nothing. It is reported in msg-err-broken-link
// and in the log, and the last value that could be read stays in force; status
// links that only this node writes are set again.
//
// P15: a disk is opened only if its membership was made on this node, and replay
// continues at the position in this node's root. Links that peers keep from an earlier
// machine of this name do not change that.
//
// # Non-guarantees
//
// marsadm asks for one primary at a time, and waits for the old one to stop. But two
// nodes that are both designated while they cannot reach each other both become
// primary. Membership has no quorum.
package cluster
