package schema

// The past of a resource. What a member keeps is set by a link that is not replicated, so no peer can shorten it.
var (
	Retention = ofMember("resource-R/local-H/retention", retention, by("set-retention, leave-resource"), 0,
		"H keeps each position of so many seconds, and a point of each of so many days, in so many bytes (0: no limit). While the link is "+
			"missing or broken, the last value applies")
	Retained = ofMember("resource-R/actual-H/timeline", timelineState, marsd, Ours,
		"what H keeps of the past of R, and why that is less than wanted")
	Mark = ofResourceKey("resource-R/mark-NAME", markedPosition, by("mark"), Ours,
		"a name for a position. Members with retention keep that position until `mark --delete` is run on them")
	Rewinding = ofMember("resource-R/actual-H/rewinding", rewindState, marsd, Ours,
		"H rewinds R, or its disk is inside a rewind. As a primary it exports no device meanwhile")
)

// The types of these rows.
var (
	retention      = record(Format{Syntax: "SECONDS,DAYS,BYTES"}, parseRetention)
	timelineState  = record(Format{Syntax: "JSON object", tolerant: true}, parseTimelineState)
	markedPosition = record(Format{Syntax: "TS,POSITION", tolerant: true}, parseMarkedPosition)
	rewindState    = record(Format{Syntax: "`running`, `undoing`, `open` or `stuck`, then `,WHY`", tolerant: true}, parseRewindState)
)
