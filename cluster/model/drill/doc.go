// Package drill interprets the links of scheduled drills: when the next one is due, which member runs it, and what it
// tests. marsd, marsadm and status all ask here, so they agree.
//
// # Guarantees
//
//   - The primary is never chosen, nor a member that a failover, a drain or a resync needs.
//   - The members choose without talking to each other. With equal links they choose the same one.
//   - A drill without a result does not postpone the warning that drills are overdue.
//
// # Non-guarantees
//
//   - Two members whose links differ can each run a drill.
package drill
