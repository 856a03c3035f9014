package plan

import "mars/cluster/internal/logstate"

// logState returns f.LogState, or the state that a program for a released version describes with the deprecated fields.
func (f *Facts) logState() logstate.State {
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
