// Package merge merges the links of peers into the tree of a node. The newer stamp wins, except for the links with which
// a peer could damage what this node has: its position, its memberships, its logs, and the links that it uses. The
// row of a link in package schema names its rules; merge.go has the table of their functions.
//
// # Guarantees
//
// A peer cannot make this node delete a logfile at or after its replay position (logs.go). A membership that has come
// from peers only is unconfirmed (membership.go), and the position of a disk is that in the root of its node
// (position.go). A link that an open disk needs survives a tombstone from a connected peer (ownlinks.go).
//
// # Non-guarantees
//
// The rules protect against outdated peers and mistakes. They do not check the writer of a link.
package merge
