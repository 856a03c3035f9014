// Package eventlog stores the events of a cluster on one node: those of the node itself, and copies of those of the
// other nodes. docs/internals/EVENT-FORMAT.md describes the files.
//
// Any process submits events to an inbox, which costs one small file and no sync. marsd is the only Writer: it moves
// the events into the log, and appends what it has copied from its peers. Readers see the log and the inbox.
//
// # Guarantees
//
//   - Submitting never waits for marsd, a lock or a sync.
//   - An event is read once, even if marsd was killed while it moved the event.
//   - A torn or damaged entry costs only itself.
//   - Each Class has its own size limit, so events of one class never push out those of another.
//   - Event.Local never leaves the node: Writer.Entries does not return it.
//
// # Non-guarantees
//
//   - A power failure can lose what is still in the inbox, and a full file system what is submitted meanwhile. marsd
//     records both as a Gap.
//   - Events of different nodes are in order only as far as the nodes know the offsets of their clocks.
package eventlog
