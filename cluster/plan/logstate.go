package plan

// LogState is the state of the log that the engine writes or replays. If several apply, the last in this list counts.
type LogState int

const (
	LogSound     LogState = iota // nothing is wrong with it
	LogRemoved                   // another program has removed the log that this node writes
	LogTruncated                 // another program has truncated that log, or the copy that is replayed
	LogFailed                    // writes to it fail
	LogFull                      // writes to it fail for lack of space, or wait for emergency mode to begin
	LogBypassed                  // emergency mode: writes are not logged
	LogLost                      // another program has truncated a log before all its writes were on the disk
)
