// Package pitr is the control path of the past of one resource on one node. It applies the retention that the
// administrator has set, serves past content to a primary, rewinds, and transfers the past in a move. Package snapshot
// keeps the data.
//
// # Guarantees
//
//   - Only a link that is not replicated shortens the retention, and only a request on this node deletes a mark here.
//   - A primary exports no device while its disk is inside a rewind. It undoes a rewind that was interrupted, also one
//     of another primary, and needs no other member for that.
//   - A rewind covers all volumes that existed at its moment. It writes neither to later volumes nor to removed ones.
//   - A rewind and a transfer continue after a network outage of up to an hour, and report that they wait.
//   - A rewind reports success when a FLUSH after it would.
//   - A mark is a record in the log of the primary, if that answers.
//   - A time opens only if this member knows that it has every write up to then.
//   - A resource without retention and without a rewind costs no goroutine and no timer.
//
// # Non-guarantees
//
//   - A member that was not consistent when a rewind began, or has lost its snapshots since, cannot undo it. As a
//     primary it waits for the administrator.
//   - A member of an older release exports its device also inside a rewind.
package pitr
