// Package syncer is the receiving side of the initial sync and of a resync. It makes a disk equal to the device of
// another node, while replay and writeback go on.
//
// Four stages run at the same time, so that none waits for a round trip or for a flush:
//
//	plan.go     selects the ranges that can differ, without those that are empty on both sides
//	compare.go  compares their digests, in a window
//	copy.go     reads and writes what differs, in another window
//	flush.go    flushes the disk, and reports the progress
//
// # Guarantees
//
// Replay begins before the first query. So a byte that the source writes during the resync gets its content from
// replay, and all other bytes are constant at the source. The resync never overwrites what replay has brought after a
// query was sent (disk.Chunk). Each reported end is a position of the source at or after all records that were replayed
// before.
//
// # Non-guarantees
//
// The disk is inconsistent until replay has passed the last end.
package syncer
