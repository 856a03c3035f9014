// Package scrub scrubs a resource to find silent corruption. It compares the copies at one log position, and repairs
// the ranges that differ.
//
// The primary leads a run: it appends a barrier to its log and names it in the link verify-run. Each member gets a
// snapshot when its disk reaches the barrier, reads it, and publishes one digest. If the digests differ, the primary
// compares the digests of the chunks. It publishes a verdict for each member. A repair logs the right content again,
// and a second barrier checks those ranges.
//
// Each read of a scan checks and heals the blocks by their checksums, so only the differences that these cannot see
// need a vote.
//
// planScan, planLead, untilDue, judge and sources decide, without I/O or clock. scanner and leader execute.
//
// # Guarantees
//
//   - A copy counts as equal or different only by digests of the same barrier, or the only copy by its checksums. Any
//     other member is named with a reason.
//   - All state that a run needs is in links, snapshots and digest files. A member resumes after a restart, and a new
//     primary continues the run, with another barrier if the first one is not in its history.
//   - No member delays a run for longer than Config.Timeout without making progress.
//   - A repair writes the content of the majority, unless the request forces another. If there is none, the copy that
//     agrees with the log of the primary wins. A sector that the log does not decide either is changed on no copy.
//   - Only a forced repair accepts a block that fails its checksum, and only if no member can heal it.
//   - A sign of an edit of a closed disk starts a run. If that copy differs, only a forced repair writes anything.
//   - A repair stores what it overwrites before it logs that range, or publishes that it has not.
//   - A copy that was found wrong, and the copies that were made from it, never outvote an intact one.
//   - A removed volume is never a difference. If it is removed while members read it, they read again at another
//     barrier.
//   - Without a run there is no snapshot, digest file or goroutine.
//
// # Non-guarantees
//
//   - The majority is that of the members that took part.
//   - A run makes no progress while the resource has no primary.
package scrub
