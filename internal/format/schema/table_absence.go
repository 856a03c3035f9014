package schema

// A member that is offline for long, and its resync. The primary publishes its decision in Overdue.
var (
	AutoResync = ofResource("resource-R/defaults/auto-resync", onUnlessOff, by("set-auto-resync"), Ours,
		"1: a member that cannot follow the log any more resyncs automatically ([ABSENCE](../operate/ABSENCE.md)); since version 0.6. "+
			"Up to version 0.7, a missing link means off")
	Trailing = ofMember("resource-R/actual-H/trailing", jsonType[TrailingMembers]("JSON object"), marsd, Ours,
		"what H has found about the members that are far behind it; since version 0.6")
	SpareKeptState = ofMember("resource-R/todo-H/spare-kept-state", setting, marsdAnd("invalidate, resume-sync"), Ours,
		"unless 0 or missing, the resync of H pauses instead of dropping the pre-resync snapshot. 1: marsd has started it; "+
			"since version 0.6. 2: `invalidate` has; since version 0.8")
	ResyncQueued = ofMember("resource-R/actual-H/resync-queued", jsonType[QueuedResync]("JSON object"), marsd, Ours,
		"the automatic resync of H waits for those of other resources; since version 0.7")
)

// The values of SpareKeptState, which tell whether marsd or a command has started the resync.
const (
	SparedByMarsd   int64 = 1
	SparedByCommand int64 = 2
)

// QueuedResync tells for how much space an automatic resync waits. The amounts are rounded bytes.
type QueuedResync struct {
	Needs int64 `json:"needs"` // the most that its pre-resync snapshot can take
	Left  int64 `json:"left"`  // what the other resyncs of the node leave of their budget
}

// TrailingMembers is what a member publishes about those that are far behind it.
type TrailingMembers struct {
	// Crowding has the members whose logs take space that this secondary needs. It asks the primary to stop keeping
	// logs for them.
	Crowding []string `json:"crowding,omitempty"`
	// Recorded has the members whose logs this secondary does not need any more for its change tracking.
	Recorded []string `json:"recorded,omitempty"`
	// Changed has about the bytes that this primary has changed since the position of a member.
	Changed map[string]int64 `json:"changed,omitempty"`
}
