package plan

import (
	"strings"

	"mars/cluster/internal/planning"
	"mars/logfile"
)

// logState returns f.LogState, or the state that a program for a released version describes with the deprecated fields.
func logState(f *Facts) planning.LogState {
	switch logging := f.Mode == ModeLogging; {
	case f.LogLost:
		return planning.LogLost
	case logging && f.Direct:
		return planning.LogBypassed
	case logging && f.LogFailed && f.LogFull:
		return planning.LogFull
	case logging && f.LogFailed:
		return planning.LogFailed
	case f.LogCut:
		return planning.LogTruncated
	case logging && f.LogGone:
		return planning.LogRemoved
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
