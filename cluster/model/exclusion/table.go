// Package exclusion decides which long operations on a resource may run together. marsadm asks it before an operation
// starts, and the primary asks again, because two nodes can send requests at the same time. It has no I/O.
//
// # Guarantees
//
//   - Each pair of operations has a rule, and each rule has a reason.
//   - A failover, a cancellation and the repair of a stuck rollback are not in the table, so nothing blocks them.
package exclusion

// Kind is the kind of an operation. Programs see these values.
type Kind string

// The kinds.
const (
	Handover     Kind = "handover"
	Resize       Kind = "resize"
	Rewind       Kind = "rewind"
	Verify       Kind = "verify"
	Repair       Kind = "repair" // verify --repair
	Move         Kind = "move"
	AddVolume    Kind = "add-volume"
	RemoveVolume Kind = "remove-volume"
	Sync         Kind = "sync" // a full sync; invalidate starts one
)

// kinds returns all kinds, in the order of the table.
func kinds() []Kind {
	return []Kind{Handover, Resize, Rewind, Verify, Repair, Move, AddVolume, RemoveVolume, Sync}
}

// Verdict says what becomes of an operation that is to start.
type Verdict string

// The verdicts.
const (
	Allow  Verdict = "allow"
	Wait   Verdict = "wait"
	Refuse Verdict = "refuse"
)

// Rule is one cell of the table.
type Rule struct {
	Verdict Verdict
	Reason  string // a clause that can follow the description of the running operation after "and"
}

// decide returns the rule for an operation that starts while another one runs.
func decide(starts, runs Kind) Rule { return table[starts][runs] }

// Rules that several pairs have.
var (
	needsPrimary = Rule{Refuse, "only a primary can do this"}
	anyPrimary   = Rule{Allow, "the next primary continues it"}
	ownPosition  = Rule{Allow, "a scrub compares the copies at one position of the log"}
	followsLog   = Rule{Allow, "a new copy follows the log"}
	oneChange    = Rule{Refuse, "the volumes and their sizes change one at a time"}
	halfRewound  = Rule{Refuse, "the device is a mixture of two points in time until then"}
	fixedLayout  = Rule{Refuse, "the volumes and their sizes must not change during a rollback"}
	diskSizes    = Rule{Refuse, "the disks of the new replica would be made for the old volumes"}
)

// table has the rules by the operation that starts, and then by the one that runs.
var table = map[Kind]map[Kind]Rule{
	Handover: {
		Handover: {Allow, "the later designation wins"}, Resize: anyPrimary,
		Rewind: {Refuse, "a handover would undo it"}, Verify: anyPrimary, Repair: anyPrimary, Move: anyPrimary,
		AddVolume: {Wait, "the request is for the present primary"}, RemoveVolume: {Wait, "the request is for the present primary"},
		Sync: {Refuse, "a handover would restart its resync"},
	},
	Resize: {
		Handover: needsPrimary, Resize: {Allow, "the later size counts"}, Rewind: halfRewound, Verify: ownPosition,
		Repair: ownPosition, Move: followsLog, AddVolume: oneChange, RemoveVolume: oneChange, Sync: followsLog,
	},
	Rewind: {
		Handover: needsPrimary, Resize: fixedLayout, Rewind: {Wait, "rollbacks run one at a time"}, Verify: ownPosition,
		Repair: {Refuse, "both would write the same blocks"}, Move: {Refuse, "a move can take the primary role or the recovery window away"},
		AddVolume: fixedLayout, RemoveVolume: fixedLayout, Sync: followsLog,
	},
	Verify: {
		Handover: anyPrimary, Resize: ownPosition, Rewind: ownPosition, Verify: {Allow, "the command follows that scrub"},
		Repair: {Allow, "the command follows that scrub"}, Move: ownPosition, AddVolume: ownPosition,
		RemoveVolume: ownPosition, Sync: {Allow, "a scrub leaves that copy out"},
	},
	Repair: {
		Handover: anyPrimary, Resize: ownPosition, Rewind: halfRewound, Verify: {Allow, "the repair replaces that scrub"},
		Repair: {Allow, "the command follows that scrub"}, Move: ownPosition, AddVolume: ownPosition,
		RemoveVolume: ownPosition, Sync: {Allow, "a scrub leaves that copy out"},
	},
	Move: {
		Handover: {Refuse, "the new replica needs a primary to copy from"}, Resize: diskSizes, Rewind: halfRewound,
		Verify: ownPosition, Repair: ownPosition, Move: {Refuse, "one replica moves at a time"}, AddVolume: diskSizes,
		RemoveVolume: diskSizes, Sync: followsLog,
	},
	AddVolume: {
		Handover: needsPrimary, Resize: oneChange, Rewind: halfRewound, Verify: ownPosition, Repair: ownPosition,
		Move: followsLog, AddVolume: oneChange, RemoveVolume: oneChange, Sync: followsLog,
	},
	RemoveVolume: {
		Handover: needsPrimary, Resize: oneChange, Rewind: halfRewound, Verify: {Refuse, "it reads the volume"},
		Repair: {Refuse, "it reads the volume"}, Move: followsLog, AddVolume: oneChange, RemoveVolume: oneChange, Sync: followsLog,
	},
	Sync: {
		Handover: anyPrimary, Resize: followsLog, Rewind: {Refuse, "the replica could not undo it any more"},
		Verify: {Allow, "a scrub leaves that copy out"}, Repair: {Allow, "a scrub leaves that copy out"}, Move: followsLog,
		AddVolume: followsLog, RemoveVolume: followsLog, Sync: {Allow, "each member copies for itself"},
	},
}

// Conflict is a running operation that keeps another one from starting.
type Conflict struct {
	Operation
	Rule
}

func (c Conflict) Error() string { return c.Text + ", and " + c.Reason }

// find returns the first refusal for an operation that is to start, or else the first reason to wait; nil if it may start.
func find(starts Kind, running []Operation) (found *Conflict) {
	for _, op := range running {
		switch rule := decide(starts, op.Kind); {
		case rule.Verdict == Refuse:
			return &Conflict{op, rule}
		case rule.Verdict == Wait && found == nil:
			found = &Conflict{op, rule}
		}
	}
	return found
}
