// Package scrubsums stores the scrub checksums: the digests on which all copies of a resource have agreed in a scrub.
// It also tracks which chunks were written since. For any other chunk, the digest identifies the correct content, even
// where a majority cannot. docs/internals/VERIFY-FORMAT.md describes the files.
//
// # Guarantees
//
//   - A Store gives no digest for a chunk that marsd has written since the agreement, also after a power cut.
//   - A gap in change tracking voids all digests.
//   - A file that is damaged or cannot be written costs digests. It gives no wrong one, and never stops writeback.
//   - Requests of clients do not pass this package. Before the first scrub it writes a file only when the disk is
//     closed.
//
// # Non-guarantees
//
//   - A write of another program looks like corruption, unless the fingerprint of the disk or the times of its image
//     files reveal it.
//   - Digests resist deliberate collisions only as long as clients of the device cannot know the Key.
package scrubsums
