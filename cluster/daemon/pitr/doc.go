// Package pitr controls point-in-time recovery for one resource on one node. It applies the retention that the
// administrator has set, serves earlier content to a primary, carries out rollbacks, and transfers the recovery window
// in a move. Package snapshot stores the data.
//
// # Guarantees
//
//   - Only a link that is not replicated shortens the retention, and only a request on this node deletes a restore
//     point here.
//   - A primary exports no device while its disk is in the middle of a rollback. It undoes an interrupted rollback,
//     even one of another primary, and needs no other member for that.
//   - A rollback covers all volumes that existed at its recovery point. It writes neither to later volumes nor to
//     removed ones.
//   - A rollback and a transfer continue after a network outage of up to an hour, and report that they are waiting.
//   - A rollback reports success when a FLUSH after it would.
//   - A restore point is a record in the log of the primary, if the primary is reachable.
//   - A point in time can be opened only if this member knows that it has every write up to then.
//   - A resource without retention and without a rollback costs no goroutine and no timer.
//
// # Non-guarantees
//
//   - A member that was inconsistent when a rollback began, or has lost its snapshots since, cannot undo the rollback.
//     As a primary it waits for the administrator.
package pitr
