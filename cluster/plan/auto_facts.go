package plan

import (
	"mars/cluster/model/failover"
	"mars/internal/format/schema"
)

// FailoverFacts tells what follows from the role record of a resource with automatic failover.
type FailoverFacts struct {
	Record schema.RoleRecord
	// Choice has the facts from which the next record follows. It is nil until the voters have answered.
	Choice *RecordFacts
	// MayPromote is set if this node is not primary yet, holds the primary role with a lease, and its predecessor has
	// stopped.
	MayPromote bool
	ShutsDown  bool // the machine shuts down cleanly
	NoQuorum   bool // the voters do not answer
	Alone      bool // no member can be promoted automatically

	HasRules        bool // the fencing enforcer has rules of this record, or of an earlier one
	FailoverWritten bool // this marsd has written the links of the last failover in Record
	DiskFailed      bool // the disk has failed, and no handover was requested for that yet
}

// RoleNeeds is what the planners need of the role record.
type RoleNeeds struct {
	Promotes bool // they would make this node primary now
	Alone    bool // they would give the disk content that no log has
}

// AddTo adds the needs to the state of a member.
func (n RoleNeeds) AddTo(r *RecordReplica) {
	r.Promotes = n.Promotes
	r.NeedsAlone = r.NeedsAlone || n.Alone
}

// takesOver reports whether this node has claimed the primary role automatically, and is not primary yet. Then the role
// record proves that no other member serves.
func takesOver(f *Facts) bool {
	if f.Failover == nil || f.Mode == ModeLogging {
		return false
	}
	r := f.Failover.Record
	_, automatic := failover.AutomaticOf(r)
	return automatic && r.Holder == f.Node && r.Phase == schema.RoleClaimed
}

// Peers describes the other members as far as a decision depends on them. Its fields are those of Facts.
type Peers struct {
	Heard          bool
	Unheard        string
	Alive, Awaited map[string]bool
}

// PeersOf leaves out all members during an automatic failover, which neither waits for them nor fetches from them.
func PeersOf(f *Facts) Peers {
	if takesOver(f) {
		return Peers{Heard: true}
	}
	return Peers{Heard: f.Heard, Unheard: f.Unheard, Alive: f.Alive, Awaited: f.Awaited}
}
