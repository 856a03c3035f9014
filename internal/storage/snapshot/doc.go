// Package snapshot implements copy-on-write snapshots of a disk at log positions. Snapshots, scrubs, backups and
// point-in-time recovery all build on it. A Store belongs to one resource. The engine announces what it is going to
// overwrite, and the Store saves the old data first. On top of that, RecoveryWindow keeps every position within the
// retention. docs/internals/design/snapshot.md describes the mechanism.
//
// # Guarantees
//
//   - A snapshot is exact or gone (P19): a read returns the content at its position, or an error.
//   - A snapshot that is not temporary survives a power cut as soon as Take has returned.
//   - Each block is saved once, however many snapshots exist.
//   - Memory does not grow with the disk or with what is written.
//   - Space, a start, a read and a merge cost what was saved, whatever the size and the number of snapshots are (P25).
//
// # Non-guarantees
//
//   - Writes to a writable snapshot survive a crash only after Flush.
//   - Writeback waits while old data is saved. For a large TRIM that takes as long as copying its data, and a file
//     system that hangs stops it for two minutes.
//   - A program that changes the disk without moving the replay position is not detected.
package snapshot
