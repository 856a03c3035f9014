// Package logstate names the states of the log that the engine of a resource writes or replays. The worker of the
// resource finds the state, and package plan decides what follows from it.
package logstate

// State is the state of the current log. If several apply, the last in this list counts.
type State int

const (
	Sound     State = iota // nothing is wrong with it
	Removed                // another program has removed the log that this node writes
	Truncated              // another program has truncated that log, or the copy that is replayed
	Failed                 // writes to it fail
	Full                   // writes to it fail for lack of space, or wait for emergency mode to begin
	Bypassed               // emergency mode: writes are not logged
	Lost                   // another program has truncated a log before all its writes were on the disk
)
