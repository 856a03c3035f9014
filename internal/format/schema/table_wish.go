package schema

import "mars/internal/format/value"

// The desired retention and archive of a resource. To satisfy them, marsd starts or lengthens a retention or an
// archive, and never stops or shortens one.
var (
	WantedRetention = ofResource("resource-R/defaults/retention", retention, by("set-retention-wish"), Ours,
		"the desired retention, which one member has to apply")
	WantedArchive = ofResource("resource-R/defaults/archive", jsonType[ArchiveWish]("JSON object"), by("set-archive-wish"), Ours,
		"one member has to write this archive, in its backup target of that name")
	Target = ofHostKey("actual-H/target-NAME", jsonType[TargetState]("JSON object"), marsdAnd("set-target"), Ours,
		"H has the file of the backup target NAME. Only that file decides where H writes")
	Wishes = ofMember("resource-R/actual-H/wishes", jsonType[WishState]("JSON object"), marsd, Ours,
		"which retention and archive H has because of the desired state, and why it cannot satisfy a setting")

	EndedRetention = ofResource("resource-R/defaults/ended-retention", endedSetting, marsdAnd("leave-resource"), Ours,
		"the only retention stopped when its member left")
	EndedArchive = ofResource("resource-R/defaults/ended-archive", endedSetting, marsdAnd("leave-resource"), Ours,
		"an archive stopped when its member left")

	ArchiveWait = ofMember("resource-R/todo-H/archive-wait", stamp, by("archive wait"), Ours,
		"another node waits until the archive of H has all writes")
	ArchiveWaited = ofMember("resource-R/actual-H/archive-waited", jsonType[ArchiveAnswer]("JSON object"), marsd, Ours,
		"the answer to `archive-wait`")
)

var endedSetting = jsonType[EndedSetting]("JSON object")

// ArchiveWish is the archive that a resource has to have. The zero value asks for none.
type ArchiveWish struct {
	Target   string `json:"target"` // a name of set-target
	Keep     int64  `json:"keep"`   // seconds
	Daily    int    `json:"daily,omitempty"`
	Interval int64  `json:"interval,omitempty"` // seconds; 0: the default
	Lock     int64  `json:"lock,omitempty"`     // seconds
}

// TargetState is what a node publishes about a named backup target.
type TargetState struct {
	Address  string `json:"address"`
	Revision string `json:"revision"` // random; it changes with the file
	// Identities tells which directories the node has found at the address, with blanks between; since version 0.6.
	Identities string `json:"identities,omitempty"`
}

// WishState has the settings that a member has taken from the desired state. A setting with another value was typed
// there.
type WishState struct {
	Retention RetentionPolicy `json:"retention,omitzero"`
	Archive   ArchiveWish     `json:"archive,omitzero"`
	Problem   string          `json:"problem,omitempty"` // why the archive cannot begin or change

	Relieves bool `json:"relieves,omitempty"` // the archive has begun because the other writers were about to go

	// These describe such a second archive; since version 0.7.
	Reserved int64  `json:"reserved,omitempty"` // bytes of the backup target that it is still expected to take
	NoRoom   string `json:"no_room,omitempty"`  // why it does not begin
	Filled   bool   `json:"filled,omitempty"`   // it has filled the backup target, so it does not begin again in this drain
}

// EndedSetting is the retention or the archive of a former member.
type EndedSetting struct {
	Host   string `json:"host"`
	Words  string `json:"words"`            // as its command takes them
	Target string `json:"target,omitempty"` // the address of an archive
}

// ArchiveAnswer tells which recovery point an archive has reached for an ArchiveWait.
type ArchiveAnswer struct {
	Asked   value.Stamp `json:"asked"`
	At      string      `json:"at,omitempty"`
	Time    value.Stamp `json:"time,omitempty"`
	Stale   string      `json:"stale,omitempty"` // why the recovery point can lack writes of the primary
	Problem string      `json:"problem,omitempty"`
}
