package schema

import "mars/internal/format/value"

// Scheduled drills. Their results are also in Rehearsed, which earlier releases read.
var (
	Drills = ofResource("resource-R/defaults/drills", jsonType[DrillSchedule]("JSON object"), by("set-rehearse"), Ours,
		"how often a secondary runs a drill, and with which program ([DRILLS](../protect/DRILLS.md)); since version 0.7")
	DrillRequest = ofMember("resource-R/todo-H/drill", stamp, by("rehearse"), Ours,
		"H has to run the scheduled drill now; since version 0.7")
	Drilled = ofMember("resource-R/actual-H/drill", jsonType[DrillState]("JSON object"), marsd, Ours,
		"whether H runs a scheduled drill, and how its last one has ended; since version 0.7")
	DrillOutput = ofMember("resource-R/local-H/drill-output", file, marsd, 0,
		"the output of the programs of the last scheduled drill on H; since version 0.7")
)

// DrillSchedule is the key rehearse. The zero value means that no drills are scheduled.
type DrillSchedule struct {
	Every   int64  `json:"every"`             // seconds between two drills
	Check   string `json:"check,omitempty"`   // name of the drill program; "": none
	Timeout int64  `json:"timeout,omitempty"` // seconds that a drill may take; 0: the default
}

// DrillState is what a member publishes about its scheduled drills. Its times are by the wall clock of that member.
type DrillState struct {
	Began   value.Stamp `json:"began,omitempty"`   // of the drill that runs; 0: none does
	Attempt value.Stamp `json:"attempt,omitempty"` // stamp of the link Drills when the last one began
	Request value.Stamp `json:"request,omitempty"` // the last DrillRequest that the member has taken up

	// The last drill that has passed or failed.
	Ended    value.Stamp `json:"ended,omitempty"`    // equals Rehearsal.Time, until a test with a command replaces a pass
	Schedule value.Stamp `json:"schedule,omitempty"` // stamp of the link Drills that it has followed
	Failure  string      `json:"failure,omitempty"`  // "": it has passed

	// A later drill that was interrupted, and so has no result.
	Interrupted  value.Stamp `json:"interrupted,omitempty"`
	Interruption string      `json:"interruption,omitempty"` // the cause
}
