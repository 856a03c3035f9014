package plan

import (
	"testing"

	"mars/cluster/internal/planning"
)

// Programs for a released version describe the log with the deprecated fields.
func TestReleasedLogFields(t *testing.T) {
	for i, c := range []struct {
		facts Facts
		want  planning.LogState
	}{
		{Facts{Mode: ModeLogging}, planning.LogSound},
		{Facts{Mode: ModeLogging, LogFull: true}, planning.LogSound},
		{Facts{Mode: ModeLogging, LogGone: true}, planning.LogRemoved},
		{Facts{Mode: ModeLogging, LogGone: true, LogCut: true}, planning.LogTruncated},
		{Facts{Mode: ModeLogging, LogFailed: true}, planning.LogFailed},
		{Facts{Mode: ModeLogging, LogFailed: true, LogFull: true}, planning.LogFull},
		{Facts{Mode: ModeLogging, Direct: true, LogFull: true}, planning.LogBypassed},
		{Facts{Mode: ModeLogging, Direct: true, LogLost: true}, planning.LogLost},
		{Facts{Mode: ModeReplaying, LogFailed: true, LogCut: true}, planning.LogTruncated},
		{Facts{Mode: ModeReplaying, LogCut: true, LogLost: true}, planning.LogLost},
	} {
		if got := logState(&c.facts); got != c.want {
			t.Errorf("case %d: state %d, want %d", i, got, c.want)
		}
	}
}
