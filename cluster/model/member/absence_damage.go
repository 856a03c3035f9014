package member

import (
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// DamagedLog returns the log in which the replay of a member has stopped at a record that each source has sent damaged.
func DamagedLog(t schema.Reader, r symlinktree.Resource, member string) (log logfile.Name, found bool) {
	reason := message.Of(r, member).Get(t, message.KeyRefetch).Reason
	if reason.Code != message.NoSource {
		return log, false
	}
	log = schema.Replay.Of(r, member).Get(t).Log()
	return log, reason.Arg(message.Path) == log.String() // the position of a resync can arrive before the message ends
}
