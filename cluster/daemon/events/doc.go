// Package events is the part of marsd that keeps the event log. docs/operate/EVENTS.md has the behaviour, and
// docs/internals/EVENT-FORMAT.md the files and the protocol.
//
// The Keeper collects what commands and the parts of marsd have submitted, exchanges the entries with the other nodes,
// and deletes the old ones. It also records what only marsd can see: its own actions, the promotions of this node, and
// links that were changed by hand. Package trend records the conditions.
//
// # Guarantees
//
//   - No other part of marsd waits for the Keeper. Recording is a send to a queue, and a full queue becomes a gap.
//   - A change of the primary is recorded by the new primary alone, so the cluster has one event for it.
//   - The event of a failover survives a kill of marsd. The old primary adds the measured loss when it returns.
//   - An entry is accepted from its origin, or with the signature of its origin.
package events
