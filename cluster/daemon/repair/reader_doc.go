package repair

// The code in reader*.go reads ranges of a device from other members, for read repair, resyncs and scrubs. It chooses
// the members, repeats requests, and remembers failures.
//
// A Reader serves one Purpose, and policies has a row for each. Read chooses the members itself, by package member.
// ReadFrom is for callers that have chosen one, by its site or by a vote. The requests of a resync to its primary
// belong to package resync.
//
// # Guarantees
//
//   - Unless the caller checks the content by a digest, Read asks no member for a range in which a scrub has found its
//     copy wrong.
//   - Read asks no backup node, unless a member has that among its preferred sources.
//   - An answer for Resync or ForScrubRepair is never older than Request.Since. One for ForReadRepair names the positions
//     between which it was read.
//   - An answer for ForScrubRepair has no content that another primary has written.
//   - For ForReadRepair, a member that does not answer delays the next one by half a second, or by 5 s if that one is
//     paused or delayed.
//   - The data of an answer goes straight into Request.Into. No request outlives its call.
//
// # Non-guarantees
//
//   - An answer for Neighbour can have any content. Its caller must check it.
//   - An answer for ForReadRepair can be older or newer than Request.Since. The engine corrects it by its logs.
//   - ReadFrom does not judge its member, because a repair also reads wrong copies, to keep what it overwrites.
//   - A copy can be wrong without a scrub having found that, and the links about a member can be out of date.
//   - Readers do not share their failures: a member that is useless for one purpose can serve another.
