package job

import (
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/format/schema"
)

// The jobs. ArchiveJob is declared beside its arguments.
const (
	// WriteBack brings the disk of this member to a log position.
	WriteBack Kind[None, Position] = "write-back"
	// RestorePoint makes the primary log a named restore point.
	RestorePoint Kind[RestorePointArgs, RestorePointResult] = "mark"
	// Unmark deletes what this member keeps for a restore point.
	Unmark Kind[RestorePointArgs, None] = "unmark"
	// Rewind rolls the resource back to a point in time.
	Rewind Kind[RewindArgs, schema.RewindResult] = "rewind"
	// EndRewind makes other members accept their unfinished rollback as it is.
	EndRewind Kind[EndRewindArgs, None] = "end-rewind"
	// Fill copies a snapshot into a clone.
	Fill Kind[FillArgs, Filled] = "fill"
	// RestoreKept writes the sectors that a repair has kept, and returns the amounts in words.
	RestoreKept Kind[RestoreKeptArgs, string] = "restore-kept"
)

// None stands for no arguments, or no result.
type None struct{}

// RestorePointArgs are the arguments of RestorePoint and Unmark.
type RestorePointArgs struct {
	Name string `json:"name"`
}

// RestorePointResult is the position of a new restore point.
type RestorePointResult struct {
	At    Position  `json:"at"`
	Local bool      `json:"local,omitempty"` // no primary has answered, so it is the position of the member
	Until time.Time `json:"until,omitzero"`  // ... which has every write up to this time; zero: that is unknown
}

// RewindArgs are the arguments of Rewind.
type RewindArgs struct {
	Moment  string `json:"moment"`            // as timeline.PointInTime or schema.SnapshotPointInTime prints it
	Measure bool   `json:"measure,omitempty"` // change nothing, and return the amount and the risk
	Force   bool   `json:"force,omitempty"`   // accept the risk
}

// EndRewindArgs are the arguments of EndRewind.
type EndRewindArgs struct {
	Force bool `json:"force,omitempty"` // also that of this primary, whose device stays a mixture of two points in time
}

// FillArgs are the arguments of Fill.
type FillArgs struct {
	Order string `json:"order"` // the token of the schema.CloneOrder
}

// RestoreKeptArgs are the arguments of RestoreKept.
type RestoreKeptArgs struct {
	Repair string `json:"repair"` // its token
	Member string `json:"member"` // whose sectors are written
}

// Position is a log position that is a text in JSON.
type Position struct{ logrecord.Position }

// MarshalText implements encoding.TextMarshaler.
func (p Position) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *Position) UnmarshalText(text []byte) (err error) {
	p.Position, err = logrecord.ParsePosition(string(text))
	return err
}
