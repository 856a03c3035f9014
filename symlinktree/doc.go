// Package symlinktree keeps the replicated state of a MARS node in a key-value store made of symlinks. The path of a link is the
// key, its text the value, and its mtime the Lamport stamp of the value. Administrators read it with "ls -l" and can write it
// with "ln -sfn". marsd and any number of marsadm processes share one tree without locks. docs/internals/TREE-SCHEMA.md lists the keys.
//
// A Tree is the disk with a copy in memory. Reads use the copy, as an immutable Snapshot. Writes change the disk first. Merge
// accepts entries of a peer; Since and the digests show what a peer lacks. The caller transfers them: this package has no
// network code.
//
// # Guarantees
//
//   - A reader of the disk sees the old value or the new one, each with its own stamp, and never a missing link (temporary link,
//     utimensat, rename).
//   - The stamps of a Clock are strictly increasing, and newer than every stamp that it has observed: on the disk, at Open and in
//     every rescan, and in every Merge. So a change wins on all nodes against each one that its writer had seen.
//   - A new value has a newer stamp than the value that is on the disk at that time, whichever process wrote it. If the file system
//     can exchange two names (RENAME_EXCHANGE), a change between the check and the rename is detected and not lost.
//   - Merge is commutative, associative and idempotent: the greatest (stamp, value) wins. Trees that have merged the same entries are
//     equal, whatever the order, loss and repetition of messages. Tombstones are entries like any other, and are stored even if there
//     was nothing to delete: a deleted link stays deleted as long as its tombstone exists.
//   - Stamps more than 30 days ahead of the real clock are refused from peers and replaced on the disk. They never change the Clock.
//   - Links are never followed. No path from a peer leads out of the known directories, into an unreplicated one, or to a file with
//     data: only a tombstone removes a regular file, and only a logfile.
//   - A directory that vanishes deletes nothing: its links stay in memory and are written back with the directory. Links that vanish
//     together are written back, too. Only a single missing link counts as deleted, but never the uuid of the cluster or an address.
//   - Watch accepts edits by hand within milliseconds, and within Options.RescanInterval even if the kernel loses all events. (Without
//     an event, a link of which only the time was changed is noticed with the next change in its directory.)
//
// # Non-guarantees
//
//   - A new link is atomic, but not durable until SyncDir or SetAllDurable has returned. After a power failure it may have its old
//     value.
//   - Other processes and nodes can see changes of two links in any order, except that Merge writes heartbeats last.
//   - Tombstones are not removed automatically: call Unlink when every peer has them.
//   - Links that are removed while marsd does not run come back only from peers.
//   - The file system must store nanoseconds (ext4, xfs, btrfs, tmpfs do). Others are refused at the first write.
//   - On a file system without RENAME_EXCHANGE two processes that write the same link within microseconds can both succeed; the last
//     rename wins.
package symlinktree
