package plan

import (
	"strings"

	"mars/cluster/internal/state/logstate"
	"mars/logfile"
)

// logState returns f.LogState, or the state that a program for a released version describes with the deprecated fields.
func logState(f *Facts) logstate.State {
	switch logging := f.Mode == ModeLogging; {
	case f.LogLost:
		return logstate.Lost
	case logging && f.Direct:
		return logstate.Bypassed
	case logging && f.LogFailed && f.LogFull:
		return logstate.Full
	case logging && f.LogFailed:
		return logstate.Failed
	case f.LogCut:
		return logstate.Truncated
	case logging && f.LogGone:
		return logstate.Removed
	}
	return f.LogState
}

// SplitList splits a list of hosts, separated by commas or spaces.
//
// Deprecated: package schema parses lists.
func SplitList(v string) []string {
	return strings.FieldsFunc(v, func(c rune) bool { return c == ',' || c == ' ' })
}

// Copied is the value of the link syncsource-H.
//
// Deprecated: package schema has the type.
type Copied struct {
	From string
	UpTo logfile.Position // zero: unknown
}

func (c Copied) String() string { return c.From + "," + c.UpTo.String() }
