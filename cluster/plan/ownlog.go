package plan

import "mars/logfile"

// OwnLogFacts tells what ScanLogs has found.
type OwnLogFacts struct {
	Provisional bool // Facts.Recovered rests on a scan alone
	Torn        bool // the scan has stopped at an end that may be incomplete, and has changed nothing there
	TornForLong bool // ... and the users of a block device have waited long enough for the other members
}

// ScanLogs is Recover for a node that has not heard the other members yet. It cuts nothing off.
type ScanLogs struct{ Known []logfile.Position }

func (ScanLogs) String() string { return "scan logs" }
