package schema

import "mars/internal/format/value"

// Archives. Only a request on the member itself starts, changes or stops one. No link has credentials or keys.
var (
	Archived = ofMember("resource-R/actual-H/archive", archiveState, marsd, Ours,
		"the backup target of the continuous archive that H writes, which recovery points the archive has, and why it is behind")
	BackedUp = ofMember("resource-R/actual-H/backup", archiveState, marsd, Ours, "the backup target and the recovery point of the last backup on H")
	Archives = ofMember("resource-R/local-H/archives", file, marsd, 0,
		"the backup targets of H, and how far each is written ([ARCHIVE-FORMAT](ARCHIVE-FORMAT.md))")
	ArchivesCompared = ofMember("resource-R/actual-H/archives-compared", jsonType[ArchiveComparison]("JSON object"), marsd, Ours,
		"whether the archive and the last backup of H equal its disk, after the scrub with this token")
	Feed = ofMember("resource-R/actual-H/feed", jsonType[FeedState]("JSON object"), marsd, Ours,
		"`restore --as` runs on H with this token of `incomplete`, and sends the data to this socket")
)

// FeedState tells where marsd takes the content for a CloneOrder.
type FeedState struct {
	Token  string `json:"token"`
	Socket string `json:"socket"`
}

var archiveState = jsonType[ArchiveState]("JSON object")

// ArchiveState is what a member knows about one backup target. Times are 0 while the target has no recovery point.
type ArchiveState struct {
	Target    string      `json:"target"`
	Keep      int64       `json:"keep,omitempty"` // seconds
	Daily     int         `json:"daily,omitempty"`
	Interval  int64       `json:"interval,omitempty"` // seconds between two uploads
	Lock      int64       `json:"lock,omitempty"`     // seconds for which the target refuses to delete a recovery point
	Oldest    value.Stamp `json:"oldest,omitempty"`
	From      value.Stamp `json:"from,omitempty"`      // it has each write since then ...
	To        value.Stamp `json:"to,omitempty"`        // ... and up to then
	At        string      `json:"at,omitempty"`        // the position of the newest recovery point
	Current   bool        `json:"current,omitempty"`   // the resource has no later write
	Gap       string      `json:"gap,omitempty"`       // why recovery points before From are missing, unless that is usual
	Successor string      `json:"successor,omitempty"` // the new replica of a move, which may continue the archive
	Problem   string      `json:"problem,omitempty"`   // of a backup: why the last one is not intact

	Name       string `json:"name,omitempty"`       // of Target, if set-target has given it one
	StoredAs   string `json:"stored_as,omitempty"`  // the position by which the target knows At, if only empty logs lie between them
	MaxAge     int64  `json:"max_age,omitempty"`    // seconds after which the next backup is overdue; 0: never
	Comparable bool   `json:"comparable,omitempty"` // the member answers a scrub with an ArchiveComparison
	LostBytes  int64  `json:"lost_bytes,omitempty"` // that the newest image lacks, because no member could read them
}

// ArchiveComparison tells whether the targets of a member equal its disk.
type ArchiveComparison struct {
	Order   VerifyToken   `json:"order"`
	Running bool          `json:"running,omitempty"`
	Archive VerifyOutcome `json:"archive,omitempty"`
	Backup  VerifyOutcome `json:"backup,omitempty"`
}
