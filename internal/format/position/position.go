// Package position converts and compares log positions. These are functions, because a new method of the released types
// would be released, too.
package position

import (
	"mars/internal/format/logrecord"
	"mars/internal/format/schema/value"
)

// Log returns the log that a replay link names.
func Log(r value.Replay) logrecord.Name { return logrecord.Name{Seq: r.Seq, Host: r.Origin} }

// Start returns the position up to which the disk has all writes, which is the start of its dirty zone.
func Start(r value.Replay) logrecord.Position { return logrecord.Position{Log: Log(r), Offset: r.Min} }

// End returns the end of the dirty zone.
func End(r value.Replay) logrecord.Position { return logrecord.Position{Log: Log(r), Offset: r.End()} }

// Reached reports whether at is goal or a later position. Another log of the same number never reaches it.
func Reached(at, goal logrecord.Position) bool {
	return at.Log.Seq > goal.Log.Seq || (at.Log == goal.Log && at.Offset >= goal.Offset)
}

// Passed reports whether at is later than goal.
func Passed(at, goal logrecord.Position) bool { return at != goal && Reached(at, goal) }
