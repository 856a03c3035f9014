package trend

// The code in rpo*.go keeps the history of the data at risk, for marsadm report and the status page.
//
// A Meter on the primary sums samples up in records, and writes them to the event log, from which each full node gets a
// copy. A History reads them there. docs/internals/RPO-FORMAT.md has the format.
//
// # Guarantees
//
//   - Between two samples the data at risk count with the highest value that they can have had.
//   - Time without a sample is unknown, and time that two nodes have recorded counts once, with the worse result.
//   - The time before the first complete copy of a new resource counts neither as met nor as missed.
//   - All durations come from the monotonic clock.
//   - The records of 13 months fit into the event log, because a Meter writes more rarely if they are large.
//
// # Non-guarantees
//
//   - What a Meter has not written when marsd is killed becomes unknown.
//   - If the clock of a primary jumps ahead and stays there, the skipped time is unknown.
