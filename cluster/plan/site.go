package plan

import "mars/logfile"

// LogEnds has, by member, the published end of the logs that it has written or fetched.
type LogEnds map[string]logfile.Position

// SiteFacts describes how the logs have arrived at the site of this node. The code in site*.go has the durations.
type SiteFacts struct {
	// The ends now, and RelaySlack, Standstill and Lag ago. The last two are nil if they were not observed.
	Now, BeforeSlack, BeforeStandstill, BeforeLag LogEnds

	InTrial bool // this node tries whether the primary is a faster source than its relay
	MayTry  bool // the pause after the last trial has ended
}
