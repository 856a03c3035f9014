package schema

import "strconv"

// This file is the part of the JSON reports that describes scrubs.

// VerifyReport is the state of the scrub for one resource, as status.Context.Verify derives it. docs/reference/CLI-JSON.md
// explains the keys.
type VerifyReport struct {
	// Phase is "idle", "ordered", or that of the scrub that runs.
	Phase    string         `json:"phase"`
	Progress string         `json:"progress"`         // for people; empty if it is idle
	Interval *float64       `json:"interval_seconds"` // null: no scrub is scheduled
	Copies   []VerifiedCopy `json:"copies"`
}

// The phases of a Report that no run has.
const (
	PhaseIdle    = "idle"
	PhaseOrdered = "ordered" // the primary has not begun yet
)

// VerifiedCopy is what is known about the copy of one member.
type VerifiedCopy struct {
	Host     string          `json:"host"`
	Outcome  VerifyOutcome   `json:"outcome"` // of the last scrub; empty: there was none
	Reason   VerifyReason    `json:"reason"`
	Text     string          `json:"text"`              // outcome, defect and reason for people
	EqualAge *float64        `json:"equal_age_seconds"` // null: it was never proven equal
	Overdue  bool            `json:"overdue"`
	Repaired int64           `json:"repaired_bytes"`
	Defect   *VerifiedDefect `json:"difference"`      // null: none is known
	Rest     *int64          `json:"remaining_bytes"` // null unless the member reads its disk

	Order int64 `json:"-"` // the token of the request that Outcome belongs to
}

// VerifiedDefect tells where a copy differs, or cannot be read.
type VerifiedDefect struct {
	Kind       DefectKind      `json:"kind"`
	Bytes      int64           `json:"bytes"`
	Unreadable int64           `json:"unreadable_bytes"`
	Count      int64           `json:"range_count"`
	Ranges     []VerifiedRange `json:"ranges"` // the first ones
}

// VerifiedRange is a part of a volume.
type VerifiedRange struct {
	Off int64 `json:"offset_bytes"`
	Len int64 `json:"length_bytes"`
	// Device names the volume: db, or db.wal. It is empty if the resource has never had a further volume.
	Device string `json:"device_name,omitempty"`
}

// Days returns a duration of two days or more in whole days. For a shorter one it returns short(seconds).
func Days(seconds float64, short func(float64) string) string {
	const day = 24 * 3600
	if seconds < 2*day {
		return short(seconds)
	}
	return strconv.Itoa(int(seconds/day)) + " days"
}
