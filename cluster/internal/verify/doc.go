// Package verify finds the ranges in which replicas differ. Each member scans a snapshot of the same log position into
// a digest file (Scan). Members whose summaries have the same digest are equal. Otherwise one of them compares the
// files (Compare). docs/internals/VERIFY-FORMAT.md describes the file.
//
// # Guarantees
//
//   - Scan reads the disk past the page cache. Holes are not read, and equal written zeroes.
//   - A scan that was interrupted, also by a power cut, continues at its last durable progress.
//   - Memory does not depend on the size of the device or on the number of differences.
//   - A damaged or incomplete file, or one of another position, is an error and never a difference.
//
// # Non-guarantees
//
//   - Differences and unreadable parts are found in whole chunks.
//   - Digests resist deliberate collisions only as long as clients of the device cannot know the token.
package verify
