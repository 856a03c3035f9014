package schema

import (
	"time"

	"mars/internal/format/value"
)

// Automatic failover.
var (
	Voters = single("defaults/voters", jsonType[VoterGroup]("JSON object"), by("set-voters"), Ours,
		"the nodes that agree on the role records")
	Voter     = ofHost("actual-H/voter", text, marsd, Ours, "the state of H in the group of voters, as a JSON object")
	VoterFile = ofHostKey("local-H/voter-KEY", file, marsd, 0, "the Raft state of the voter H, with the role records")

	AutoFailover = ofResource("resource-R/defaults/auto-failover", jsonType[FailoverSettings]("JSON object"), marsdAnd("set-auto-failover"), Ours,
		"a standby is promoted when the primary fails. marsd sets `pause` after three failovers in an hour")
	Role = ofMember("resource-R/actual-H/role-record", jsonType[RoleRecord]("JSON object"), marsd, Ours,
		"which member holds the primary role and which may be promoted, as H has last read that from the voters")
	FailoverState = ofMember("resource-R/actual-H/auto-failover", jsonType[FailoverStatus]("JSON object"), marsd, Ours,
		"what keeps H from serving, from being promoted, or from enrolling standbys")
	ClaimOrder = ofMember("resource-R/todo-H/claim-role", jsonType[Claim]("JSON object"), by("failover, primary --force"), Ours,
		"H claims the role record for a command, which designates H afterwards. It counts for a minute")
	Rejoin = ofMember("resource-R/actual-H/rejoin", jsonType[RejoinState]("JSON object"), marsd, Ours,
		"which writes of H the last failover has lost, and where H has saved them")
)

// VoterGroup names the voters.
type VoterGroup struct {
	Nodes    []string `json:"nodes"`
	ID       int64    `json:"id,string"`          // a higher one voids all role records
	Founders []string `json:"founders,omitempty"` // the first Nodes of this ID
}

// FailoverSwitch is the main setting of automatic failover.
type FailoverSwitch string

// The values of the switch. Any other one counts as FailoverOff.
const (
	FailoverOn    FailoverSwitch = "on"
	FailoverPause FailoverSwitch = "pause" // the fence stays, and no failover starts
	FailoverOff   FailoverSwitch = "off"
)

// FailoverSettings are the arguments of set-auto-failover.
type FailoverSettings struct {
	Switch    FailoverSwitch `json:"switch"`
	MaxLoss   time.Duration  `json:"max_loss,omitempty"`
	After     time.Duration  `json:"after,omitempty"`
	DropAfter time.Duration  `json:"drop_after,omitempty"` // only the holder needs it, so it is not among the RoleLimits
	To        []string       `json:"to,omitempty"`         // none: all members
	MinCopies int            `json:"min_copies,omitempty"` // 0 counts as 1
	Flapped   bool           `json:"flapped,omitempty"`    // marsd has set FailoverPause

	// MinCopiesIsDefault is set if the user has not chosen MinCopies, so that it follows the sync mode.
	MinCopiesIsDefault bool `json:"min_copies_is_default,omitempty"`
}

// Enabled reports whether the resource should have a role record.
func (s FailoverSettings) Enabled() bool { return s.Switch == FailoverOn || s.Switch == FailoverPause }

// RolePhase tells what the holder of a role record may do.
type RolePhase string

// The phases.
const (
	RoleClaimed  RolePhase = "claimed"  // it may serve when the lease of its predecessor has ended
	RoleHeld     RolePhase = "held"     // it may serve
	RoleReleased RolePhase = "released" // it does not serve, and the designated member may claim
	RoleOff      RolePhase = "off"      // the link primary alone decides
)

// RoleRecord is the permission to be primary. The zero value stands for a missing record.
type RoleRecord struct {
	Holder   string     `json:"holder"`
	Standbys []Standby  `json:"standbys"`
	Phase    RolePhase  `json:"phase"`
	Term     uint64     `json:"term"` // each claim raises it
	Limits   RoleLimits `json:"limits"`

	Group   int64  `json:"group,string"` // VoterGroup.ID
	Version uint64 `json:"version"`      // each change raises it

	Former string `json:"former,omitempty"` // RoleClaimed, or released without a write: the predecessor
	Forced bool   `json:"forced,omitempty"` // RoleClaimed: the holder was no standby
	End    string `json:"end,omitempty"`    // RoleReleased: the position of the holder; "": unknown

	Designation value.Stamp `json:"designation,omitempty"` // an older link primary is outdated
	Settings    value.Stamp `json:"settings,omitempty"`    // of the link auto-failover that the holder has applied
	Claim       value.Stamp `json:"claim,omitempty"`       // of the last link claim-role that was carried out

	Takeovers []Takeover `json:"takeovers,omitempty"` // the last automatic ones, oldest first
	Alone     AloneTime  `json:"alone,omitzero"`      // a change by release 0.5 clears it
}

// AloneTime tells for how long a role record has had no standby before its last change.
type AloneTime struct {
	Until  value.Stamp `json:"until"`            // the time of that change
	Millis []int64     `json:"millis,omitempty"` // for each hour of the clock, from that of Until backwards
}

// Active reports whether the record decides which member may serve.
func (r RoleRecord) Active() bool { return r.Phase != "" && r.Phase != RoleOff }

// HeldBy reports whether node holds the primary role, and has not released it.
func (r RoleRecord) HeldBy(node string) bool {
	return r.Holder == node && (r.Phase == RoleHeld || r.Phase == RoleClaimed)
}

// Standby is a member that may be promoted.
type Standby struct {
	Node     string `json:"node"`
	Instance uint64 `json:"instance,string"` // changes whenever the member opens its disk
}

// RoleLimits are the settings that the holder enforces.
type RoleLimits struct {
	Sync      int           `json:"sync,omitempty"` // N of mode sync; 0: MaxLoss applies
	MaxLoss   time.Duration `json:"max_loss,omitempty"`
	After     time.Duration `json:"after"`
	MinCopies int           `json:"min_copies,omitempty"`
}

// TakeoverCause tells how a primary has failed.
type TakeoverCause string

// The causes.
const (
	CauseSilence TakeoverCause = "silent"
	CauseDisk    TakeoverCause = "disk"
	CauseLog     TakeoverCause = "log"
)

// Takeover describes an automatic failover.
type Takeover struct {
	Term    uint64        `json:"term"` // the term that it has begun
	From    string        `json:"from"`
	To      string        `json:"to"`
	At      value.Stamp   `json:"at"`
	Cause   TakeoverCause `json:"cause"`
	End     string        `json:"end"`                // To has the logs of From at least up to this position
	MaxLoss time.Duration `json:"max_loss,omitempty"` // 0: no flushed write is lost
	InUse   bool          `json:"in_use,omitempty"`   // the device has had a user
}

// FailoverStatus is what a member publishes beside its role record.
type FailoverStatus struct {
	Fenced   bool              `json:"fenced,omitempty"`    // the holder has no lease, so requests wait
	NoQuorum bool              `json:"no_quorum,omitempty"` // the voters have not answered its last request
	Failure  TakeoverCause     `json:"failure,omitempty"`   // the holder asks for a failover
	Unfit    string            `json:"unfit,omitempty"`     // why this member could not be promoted
	Excluded map[string]string `json:"excluded,omitempty"`  // why the holder does not enrol a member

	// AwaitsReboot is set while this member lacks flushed writes of a holder that has stopped cleanly, and waits for
	// it.
	AwaitsReboot bool `json:"awaits_reboot,omitempty"`
}

// Claim is the request to claim a role record.
type Claim struct {
	Force bool `json:"force,omitempty"` // also without being a standby
}

// RejoinState describes the writes of a member that a failover has lost.
type RejoinState struct {
	Term    uint64        `json:"term"` // of the Takeover
	Bytes   int64         `json:"bytes"`
	Span    time.Duration `json:"span,omitempty"`
	Files   []string      `json:"files,omitempty"`   // in the directory of the resource
	Problem string        `json:"problem,omitempty"` // why the member does not rejoin
}
