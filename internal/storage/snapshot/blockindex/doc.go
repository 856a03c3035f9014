// Package blockindex finds the oldest delta in a range of deltas that has saved a block, so that a read of a snapshot
// need not ask each delta. Each delta lists its blocks in the order of saving. The index has the same entries in a few
// sorted runs, the newest ones in memory, and merges runs of similar size. docs/internals/SNAPSHOT-FORMAT.md describes
// the files.
//
// # Guarantees
//
//   - The number of pages that a lookup reads grows with the logarithm of the entries, and not with the deltas.
//   - Space grows with the entries. Memory and the time of Open grow only with the deltas.
//   - The lists are the truth: a file that is lost, damaged or outdated is built again, and gives no wrong answer.
//
// # Non-guarantees
//
//   - Lookups fail with ErrBehind until CatchUp has read the lists that they need.
//   - A lookup passes all entries of its blocks, so a block that 128 deltas have costs one page more.
package blockindex
