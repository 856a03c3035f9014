// Package scrubsums remembers the digests on which all copies of a resource have agreed in a verify, and records which
// chunks were written since. For any other chunk, the digest tells the right content. docs/internals/VERIFY-FORMAT.md
// describes the files.
//
// # Guarantees
//
//   - A Ledger gives no digest for a chunk that marsd has written since the agreement, also after a power cut.
//   - A gap in the record of writes voids all digests.
//   - A file that is damaged or cannot be written costs digests. It gives no wrong one, and never stops writeback.
//   - Requests of clients do not pass this package. Before the first verify it writes no file.
//
// # Non-guarantees
//
//   - A write of another program looks like corruption, unless the seal of the disk or the times of its
//     image files reveal it.
//   - Digests resist deliberate collisions only as long as clients of the device cannot know the Key.
package scrubsums
