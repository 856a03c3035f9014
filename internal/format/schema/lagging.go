package schema

import "mars/internal/format/value"

// LaggingMembers has the oldest writes that members lack, by their names.
type LaggingMembers map[string]LackedWrites

// LackedWrites has the Lamport times of the oldest writes that a member lacks; 0 if it lacks only recent ones.
type LackedWrites struct {
	InLogs value.Stamp `json:"fetch,omitempty"`
	OnDisk value.Stamp `json:"replay,omitempty"`
}
