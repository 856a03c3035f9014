package schema

import (
	"encoding/json"

	"mars/internal/format/value"
)

// The pre-resync snapshot: the content of a consistent replica from before its invalidation.
var (
	KeptStateOrder = ofMember("resource-R/todo-H/kept-state", text, marsdAnd("invalidate, failover --force"), Ours,
		"`keep`: H takes a pre-resync snapshot of its closed disk. `restore`: H cancels its resync, and restores that snapshot. "+
			"marsd deletes the link when it has published the result")
	KeptState = ofMember("resource-R/actual-H/kept-state", keptState, marsd, Ours,
		"the pre-resync snapshot that H keeps until it is consistent again, or why it is lost")
	KeptStateFile = ofMember("resource-R/local-H/kept-state", file, marsd, EndsWithMember,
		"the links and the lineage of that snapshot ([SNAPSHOT-FORMAT](SNAPSHOT-FORMAT.md))")
)

var keptState = record(Format{Syntax: "JSON object", tolerant: true}, parseKept)

// The values of KeptStateOrder.
const (
	KeepState    = "keep"
	RestoreState = "restore"
)

// KeptPhase tells what has become of a pre-resync snapshot.
type KeptPhase string

// The phases.
const (
	StateKept      KeptPhase = "kept"
	StateRestoring KeptPhase = "restoring"
	StateRestored  KeptPhase = "restored" // the disk has the state again, and has not changed since
	StateLost      KeptPhase = "lost"
)

// Kept is what a member publishes about its pre-resync snapshot.
type Kept struct {
	Phase KeptPhase   `json:"phase"`
	At    string      `json:"at"`              // its position
	Time  value.Stamp `json:"time"`            // of its last write
	Links int         `json:"links,omitempty"` // the links of logs from this number on relate it to the other members
	Bytes int64       `json:"bytes,omitempty"` // about how much space it takes; while it is restored, how much is done
	Wrong bool        `json:"wrong,omitempty"` // a scrub had found its content different
	Why   string      `json:"why,omitempty"`   // it is lost, or its last restore has failed
}

// Restorable reports whether the member can roll back to the snapshot.
func (k Kept) Restorable() bool { return k.Phase == StateKept || k.Phase == StateRestoring }

func (k Kept) String() string { return shortJSON(&k, &k.Why) }

func parseKept(v string) (k Kept, err error) {
	if json.Unmarshal([]byte(v), &k) != nil || k.Phase == "" {
		return Kept{}, want(false, "%.80q is not the state of a pre-resync snapshot", v)
	}
	return k, nil
}
