// Package transport connects the nodes of a cluster: identities derived from the cluster secret, tree exchange, log
// subscriptions, bulk reads for a resync (Server, Peer), and gossip (Gossip). It moves bytes and takes no decisions.
// The formats are in docs/internals/WIRE-PROTOCOL.md, the reasons in docs/internals/design/transport.md.
//
// # Guarantees
//
//   - Admission: without the cluster secret no gossip message is accepted, and no connection reaches a Handler unless the Gate
//     knows its key. The name of the peer is that in its certificate.
//     A client talks only to the node that it has asked for. A wrong clock excludes no node.
//   - Log subscriptions (Peer.Log) deliver the bytes of the file in order, without gap, overlap or change, and never beyond the
//     durable length that the LogSource has reported. They return nil only after the sealed end of the file. After any other end
//     the error names the peer, the resource, the log and the byte at which to resume.
//   - It is an error if a peer sends nothing for three heartbeats, or if the network accepts no data for WriteTimeout. A slow network is
//     not an error while bytes move. Nothing waits for ever.
//   - Errors are distinct: errCorrupt for damaged data, errTruncated for an early end, ErrTimeout for an unresponsive peer, and the cause of
//     the caller's context. Malformed input changes nothing and is never delivered. Of a batch of tree entries only the invalid ones
//     are refused.
//   - The classes (tree, log, sync) of a peer have separate connections and token buckets: a resync cannot delay
//     the log.
//   - Connections without the secret use a limited number of descriptors, each for at most HandshakeTimeout, and cause at most one log
//     line of each kind in LogInterval.
//   - Gossip keeps trying to join every configured peer that is not alive, so it recovers from a partition of any length. The latest
//     hint of each live node reaches the others with the next exchange of states at the latest.
//   - Close of each type returns when no callback runs any more.
//
// # Non-guarantees
//
//   - No call is retried, and nothing is queued for a peer that is down: the caller decides when to try again.
//   - Gossip can report late or wrongly which nodes are alive. It proves nothing.
//   - Without a Gate, every holder of the secret is admitted and can use any node name.
//   - A peer has at most one stream of a kind (tree, or one log of one resource) at a server. A newer one ends the older with
//     ErrSuperseded, so a connection that the peer has already lost does not stay.
//   - The form of tree entries is checked, not their meaning or their Proof.
package transport
