// Package lineage identifies logs, and records what each one continues.
//
// A name does not identify a log: two branches of a split brain use the same numbers, and a machine that was restored
// uses its names again. So the writer gives each log a random identity, and records once where the previous log ended.
// That [Record] is stored twice: as the first record of the log, and as a [Link] in the tree. Package history reads the
// links to find the path of a replica. The engine reads the logs, and its [Tracker] refuses one that does not continue
// what the disk has. Neither relies on the other.
//
// # Guarantees
//
// A Tracker that knows what the disk has admits no recorded log that continues anything else. It stores this knowledge
// before the disk is written or the position moves.
//
// # Non-guarantees
//
// Logs of older releases and of the kernel module have no record, and are admitted. The first log after join-resource,
// invalidate or set-replay continues nothing that the disk has. It is compared with its link as that was when the disk
// was opened ([Tracker.Expect]).
package lineage
