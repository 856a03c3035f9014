// Package scrubsums reads the scrub checksums that the versions 0.6 and 0.7 have stored: the digests on which all
// copies of a resource have agreed in a scrub. The first block checksums of a disk are checked against them, so that
// they do not cover older corruption. docs/internals/VERIFY-FORMAT.md describes the files.
//
// # Guarantees
//
//   - A Table gives no digest for a chunk that marsd has written since the agreement.
//   - A damaged file costs digests, and gives no wrong one.
//
// # Non-guarantees
//
//   - The caller has to know that nothing else has written to the disk.
package scrubsums
