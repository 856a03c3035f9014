// Package device is the storage engine of a replicated block device on one node. It has the backing Disk, the Engine
// (transaction log, extent index, writeback), the receiving side of a resync, and the NBD Export. It uses logfile and
// knows nothing of the cluster: it publishes its position through a Journal. Here, resync also stands for the initial
// sync; the Go names call both a full sync.
//
// One Engine per resource runs the same machinery on both sides. A primary appends
// the writes of its clients to its own log; a secondary replays the records of a
// fetched log as they become durable. Both add them to an index of extents, which says
// where in the logs the newest data is. Reads look there first and then on the disk.
// Writeback writes the indexed data to the disk in device order. docs/internals/design/device.md
// describes the parts, the states and the order of steps.
//
// # Guarantees
//
//   - Order (P1): the log is one total order of all writes, compatible with the order of
//     their acknowledgements. Reads see every acknowledged write.
//   - Durability (P2): a write is acknowledged after write(2) to the log. FLUSH and
//     FUA are answered after an fdatasync that covers everything acknowledged before,
//     on any connection and in any earlier log. Nothing is acknowledged after a
//     record that failed.
//   - Recovery (P3): after a crash Recover brings the device to a prefix of the log that has
//     everything P2 promised, without writing to the disk. Running it again changes
//     nothing.
//   - Prefix (P4): after SetReplay(false), StopLogging or a clean Close the disk is
//     exactly the log up to the published position. At any other time, also after a
//     crash, everything outside the published dirty zone is, and replaying the zone
//     makes it so.
//   - Order of publication (P5, P6): no data reaches the disk before its log is durable and
//     the zone is announced; the position moves after the disk was flushed;
//     ReadStable and the log hand out durable data only.
//   - A failed write or flush of the disk never moves the position. All that was
//     written since the last good flush is written again, until it works.
//   - A torn or damaged record is never applied. Replay stops before it, reports
//     an error, and continues when the log has been repaired. If an own log has damage
//     that no replica repairs, or ends before a length that is known to be durable, Recover returns
//     where, why and how much is after that (DamageError), and discards it only by force.
//   - TRIM and WRITE_ZEROES read as zeros afterwards, here and on every secondary.
//   - Memory is bounded by EngineConfig.IndexLimit, about 64 bytes an extent; writers
//     wait beyond it and are not failed.
//   - A node writes only logs that carry its name (P7), and no log twice.
//
// # Non-guarantees
//
//   - The disk image of a running engine is not a prefix: it may have any mixture of
//     the records in the dirty zone.
//   - A request larger than a record (about 28 KiB) that was not flushed may survive a crash
//     in part, cut at a 4 KiB block; so may a batch.
//   - During a resync the disk is a mixture of states, until replay has passed the
//     position that FullSync returns. The caller reports the replica as inconsistent until then.
//   - The media are trusted: data read back from log or disk is not verified again
//     after it was ingested.
//   - This package does not decide roles, and neither fetches nor deletes logs.
package device
