package scrub

// The code in digest*.go does the comparison of a scrub: it finds the ranges in which replicas differ, without sending
// their data over the network. Each member scans a snapshot of the same log position into a digest file (Scan). Members
// whose summaries have the same digest are equal. Otherwise one of them compares the files (Compare).
// docs/internals/VERIFY-FORMAT.md describes the file.
//
// # Guarantees
//
//   - Scan reads the disk past the page cache. Holes are not read, and equal written zeroes.
//   - A scan that was interrupted, also by a power cut, continues at its last durable progress.
//   - The memory of a scan is constant. Compare returns each difference exactly, and needs a few bytes for it.
//   - A damaged or incomplete file, or one of another position, is an error and never a difference.
//
// # Non-guarantees
//
//   - Differences and unreadable parts are found in whole chunks.
//   - Digests resist deliberate collisions only as long as clients of the device cannot know the token or the key.
