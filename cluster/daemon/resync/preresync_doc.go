package resync

// The code in preresync*.go keeps a replica usable for a failover while a resync overwrites it. It takes a pre-resync
// snapshot when a consistent replica is invalidated, keeps it until the replica is consistent again, and restores it
// for a forced failover. A note beside the snapshot has the links that describe its content.
//
// # Guarantees
//
// The snapshot is durable before marsadm discards the replica, and stays until the new content is consistent and
// durable. During a restore the replica counts as not synced at all, and its resync cursor is the last link to change.
// So after a crash the replica either is restored, with its position and lineage, or still has the snapshot.
//
// # Non-guarantees
//
// The pre-resync snapshot can be dropped like any other snapshot, and is dropped when a volume leaves the replica. It
// does not keep logs from being deleted: after a restore, replay continues only with the logs that still exist.
