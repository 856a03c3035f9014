// Package blocksums stores a checksum for each block of a disk, in two files beside the logs. So the disk stays a plain
// image. The package knows nothing of the disk: its caller keeps the checksums in step with each write.
// docs/internals/CHECKSUM-FORMAT.md describes the files.
//
// # Guarantees
//
//   - After a power cut, a Table that opens at a position has the checksums of the last Move to that position, or later
//     ones, or Unknown. It never has older ones.
//   - A sector of the files that is damaged, missing or in the wrong place makes its checksums Unknown.
//   - A Table that cannot write its files removes them, and knows no checksum until the next Start. Its methods fail
//     only if that removal fails, too.
//   - Memory is that of the shared Cache, 1 MiB of changed pages, and 64 KiB for each TiB of the disk.
//   - Zeroes and unknown ranges take no pages in the files.
//
// # Non-guarantees
//
//   - A write to the files that the storage acknowledges and then loses leaves outdated checksums.
//   - A checksum has 32 bits, so one of four billion wrong blocks passes. It does not resist deliberate collisions.
package blocksums
