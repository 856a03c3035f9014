package space

import (
	"fmt"

	"mars/internal/format/wording"
)

// The code in budget*.go divides the file system of the logs between its users on one node.
//
// Snapshots and recovery windows can take what is free, because they give it back when logs need it. The pre-resync
// snapshot of a resync gives nothing back, so it is limited in advance.
//
// # Guarantees
//
//   - One resync takes at most half of the capacity, and all others together at most a quarter. The rest is
//     for logs. A node with a single resource needs no such limit.
//   - The resync that has taken most never waits for another one. So resyncs that fit alone cannot block each other.
//   - A resync that has paused at its limit leaves a quarter to the others.
//   - A resync that fits as a whole into half of what the others leave always proceeds. It can borrow from the part of
//     the logs, because it gives that space back when it ends.

// ResyncUse is how a file system is used. The amounts are bytes. Other files and protected snapshots appear in none of them.
type ResyncUse struct {
	Size     int64   // without the reserve; 0: unknown
	Free     int64   // beyond the reserve that all snapshots have to leave; negative if that is in use
	Logs     int64   // of all resources
	Yielding int64   // checksums, snapshots and recovery windows that are dropped when space is short
	Resyncs  []int64 // the pre-resync snapshot of each resync that pauses for it
	// Separate is set for a file system without logs, on which one resync can take the part of the logs, too.
	Separate bool
	// Alone is set on a node with a single resource. Its resync can harm no other one, so it can take all, too.
	Alone bool
}

// sparesLogs reports whether the logs of other resources need a part of the file system.
func (u ResyncUse) sparesLogs() bool { return !u.Separate && !u.Alone }

// ResyncRoom is what the budget offers to a resync that has not begun, in bytes.
type ResyncRoom struct {
	Limit int64 // the most that one resync can take
	Left  int64 // what it can take beside the present ones
	// Beside is what it can take even if another resync grows to Limit.
	Beside int64
	// Whole is the largest resync that proceeds although the present ones have used the budget up.
	Whole int64
}

// resyncs returns the size of the largest pre-resync snapshot, and that of all together.
func (u ResyncUse) resyncs() (largest, all int64) {
	for _, bytes := range u.Resyncs {
		largest = max(largest, bytes)
		all += bytes
	}
	return largest, all
}

// capacity returns the space that logs and resyncs share. The sizes of files can exceed the space that they take, as with
// compression, so Size limits it.
func (u ResyncUse) capacity() int64 {
	_, all := u.resyncs()
	shared := max(0, u.Free+u.Logs+u.Yielding+all)
	if u.Size > 0 {
		return min(shared, u.Size)
	}
	return shared
}

// limits returns how much the largest pre-resync snapshot can take, and how much all others can.
func (u ResyncUse) limits() (largest, others int64) {
	capacity := u.capacity()
	if !u.sparesLogs() {
		return capacity, capacity / 4
	}
	return capacity / 2, capacity / 4
}

// halfOfRest returns half of what the other resyncs leave to one that is not the largest, and has the size held. The
// largest counts with at least half of the capacity, because it can grow to that.
func (u ResyncUse) halfOfRest(held int64) int64 {
	largest, all := u.resyncs()
	capacity := u.capacity()
	others := max(largest, capacity/2) + all - largest - held
	return (capacity - others) / 2
}

// CheckGrowth returns why a pre-resync snapshot, which is one of u.Resyncs and has the size held, must not grow by so
// many bytes. needs is the most that its whole resync overwrites.
func (u ResyncUse) CheckGrowth(held, bytes, needs int64) error {
	largest, all := u.resyncs()
	limit, othersLimit := u.limits()
	fitsWhole := max(needs, held+bytes) <= u.halfOfRest(held)
	switch {
	case held+bytes > limit && u.sparesLogs():
		return fmt.Errorf("it has reached its budget of %s, because the logs of other resources need the rest", wording.SizeText(limit))
	case held < largest && all-largest+bytes > othersLimit && !fitsWhole:
		return fmt.Errorf("the resyncs of other resources have taken %s of the budget", wording.SizeText(all-held))
	}
	return nil
}

// Room returns what a further resync can expect.
func (u ResyncUse) Room() ResyncRoom {
	largest, all := u.resyncs()
	limit, othersLimit := u.limits()
	left := min(u.Free, limit, limit+othersLimit-all)
	beside := min(u.Free, othersLimit-(all-largest))
	whole := min(u.Free, u.halfOfRest(0))
	return ResyncRoom{Limit: limit, Left: max(0, left), Beside: max(0, beside), Whole: max(0, whole)}
}
