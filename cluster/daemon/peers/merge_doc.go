package peers

// The code in merge*.go protects a node against wrong or outdated links while it merges the links of peers into its
// tree. It takes only those that the peer may send, and that their author has written (authority.go). Of these the
// newer stamp wins, except for the links with which a peer could damage what this node has: its position, its
// memberships, its logs, and the links that it uses. The row of a link in package schema names its rules; merge.go has
// the table of their functions.
//
// # Guarantees
//
// A peer cannot make this node delete a logfile that a member still has to replay (logs.go). A membership that has come
// from peers only is unconfirmed (membership.go), and the position of a disk is that in the root of its node
// (position.go). A link that an open disk needs survives a tombstone from a connected peer (ownlinks.go), and every
// tombstone if the replica is protected (protect.go). Peers cannot make the tree grow without a limit (limit.go).
//
// # Non-guarantees
//
// A member can make any request, and delete the links of other nodes.
