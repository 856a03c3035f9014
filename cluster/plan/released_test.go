package plan

import (
	"testing"

	"mars/cluster/internal/state/logstate"
)

// Programs for a released version describe the log with the deprecated fields.
func TestReleasedLogFields(t *testing.T) {
	for i, c := range []struct {
		facts Facts
		want  logstate.State
	}{
		{Facts{Mode: ModeLogging}, logstate.Sound},
		{Facts{Mode: ModeLogging, LogFull: true}, logstate.Sound},
		{Facts{Mode: ModeLogging, LogGone: true}, logstate.Removed},
		{Facts{Mode: ModeLogging, LogGone: true, LogCut: true}, logstate.Truncated},
		{Facts{Mode: ModeLogging, LogFailed: true}, logstate.Failed},
		{Facts{Mode: ModeLogging, LogFailed: true, LogFull: true}, logstate.Full},
		{Facts{Mode: ModeLogging, Direct: true, LogFull: true}, logstate.Bypassed},
		{Facts{Mode: ModeLogging, Direct: true, LogLost: true}, logstate.Lost},
		{Facts{Mode: ModeReplaying, LogFailed: true, LogCut: true}, logstate.Truncated},
		{Facts{Mode: ModeReplaying, LogCut: true, LogLost: true}, logstate.Lost},
	} {
		if got := newDecision(snapshot(t, base), "r0", c.facts).Facts.LogState; got != c.want {
			t.Errorf("case %d: state %d, want %d", i, got, c.want)
		}
	}
}
