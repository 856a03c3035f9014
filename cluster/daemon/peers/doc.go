// Package peers connects a node with the other nodes of its cluster: it follows their trees, sends them its own, and
// knows which of them are alive. The code in merge*.go decides which of their links the tree takes.
//
// A session (session.go) is a greeting (greeting.go), a comparison of digests (exchange.go), and then the peer's stream
// of changes. feed.go is the other end of it. follow.go chooses the peers with which there are sessions.
//
// # Guarantees
//
// A session is retried with growing pauses for as long as its peer is followed. Liveness (liveness.go) depends on the
// monotonic clock of this node only. Nodes of another cluster, and a second machine under the name of a node
// (instances.go), are refused.
//
// # Non-guarantees
//
// A peer that is not alive can still run, and be primary. Gossip is advice: it only makes sessions try sooner.
package peers
