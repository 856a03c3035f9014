// Package verifier compares the copies of a resource at one log position, and repairs the ranges that differ.
//
// The primary leads a run: it appends a mark to its log and names it in the link verify-run. Each member gets a snapshot
// when its disk reaches the mark, reads it, and publishes one digest. If these differ, the primary compares the digests
// of the chunks. It publishes a verdict for each member. A repair logs the right content again, and a second mark
// checks those ranges.
//
// planScan, planLead, judge, sources and agreement decide, without I/O or clock. scanner and leader execute.
//
// # Guarantees
//
//   - A copy counts as equal or different only by digests of the same mark. Any other member is named with a reason.
//   - All state that a run needs is in links, snapshots and digest files. A member resumes after a restart, and a new
//     primary continues the run, with another mark if the first one is not in its history.
//   - No member holds a run up for longer than Config.Timeout without making progress.
//   - A repair writes the content that has the remembered digest, or else that of the majority, unless the order forces
//     another. Without both, the copy that agrees with the log of the primary wins.
//   - A repair stores what it overwrites before it logs that range, or publishes that it has not.
//   - A copy that was found wrong, and the copies that were made from it, never outvote a sound one.
//   - A removed volume is never a difference. If it is removed while members read it, they read again at another mark.
//   - Without a run there is no snapshot, digest file or goroutine.
//
// # Non-guarantees
//
//   - The majority is that of the members that took part.
//   - A run makes no progress while the resource has no primary.
package verifier
