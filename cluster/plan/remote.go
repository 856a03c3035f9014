package plan

import (
	"mars/cluster/model/remote"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// RemoteFacts describes the remote attachments and live handovers of a resource.
type RemoteFacts struct {
	Attachments []remote.Attachment
	Own         *OwnAttachment // nil: this marsd serves no remote attachment
	// Opened is set if the link opened-H exists. Then a device of an earlier marsd belongs to a remote attachment.
	Opened bool
	Unused bool // the devices of this node have no known user

	Writer     uint64 // the attachment that may write; 0: the device of the primary
	NextWriter uint64 // the one that the next log has to name ...
	WriterDue  bool   // ... if that is another one
	LogWorks   bool   // with WriterDue: the engine writes its log without a failure
	RetryWaits bool   // a grant or the removal of a volume or block device has just failed

	Claimed    bool   // the devices have had no request since a claim proved that they have no hidden user
	ClaimWaits bool   // a claim has just failed
	Counted    uint64 // see schema.OpenedState

	Live LiveFacts
	Stop StopFacts
}

// RouteFacts describes where the requests of this node go, and whether those of other nodes come in.
type RouteFacts struct {
	HasDevice bool // of this marsd or of an earlier one
	Outdated  bool // it may have users that have missed the writes of another node

	WriterLockOpen bool
	LayoutChanged  bool // since the writer lock was opened

	OpenTried    bool // this round has tried to begin a remote attachment
	Revoked      bool // this marsd has revoked the attachment of this node
	AwaitsWriter bool // that attachment waits for the source of its migration

	Probed  symlinktree.Stamp // the handover for which the attachment tests its connection; 0: none
	Hurries bool              // the disk is kept close to the log for a handover to this node
}

// OwnAttachment describes the attachment of this node.
type OwnAttachment struct {
	ID       uint64
	Primary  string // the node that gets its requests; "": there is no connection
	Writes   bool   // it has the right to write
	Stale    bool
	Overdue  bool // requests fail at once, because there is no primary
	Rebooted bool // it began in an earlier boot
	Flushed  bool // its end would lose no write

	HasDevice     bool // of this marsd or of an earlier one
	DeviceStays   bool // marsd stops, and has to leave the devices to the next one
	DiskOpen      bool // this node has an engine
	LayoutChanged bool // the primary has another layout than the devices
	EpochFailed   bool // the last attempt to store the epoch of the primary has failed

	LooksReadOnly bool // its request asks for read-only block devices
	WritableBlock bool // a volume has a writable block device
	ReadOnlyBlock bool // a volume has a read-only one
	Attaching     bool // a block device is about to appear
}

// HandoverCause is why the primary role should move.
type HandoverCause int

// The causes of a live handover.
const (
	Ordered HandoverCause = iota
	WriterMoved
	PrimaryStops
	DisklessClientStranded // since the last handover
)

// HandoverGoal is a live handover that should run. Without To there is none.
type HandoverGoal struct {
	schema.LiveHandover
	Cause       HandoverCause
	Order       symlinktree.Stamp // 0 for another cause than Ordered
	Designation symlinktree.Stamp // of this node
	NotesHome   bool              // marsadm failback returns the primary role, as after the failover that this handover replaces
}

// Repeats reports whether the handover is tried again after a failure.
func (g HandoverGoal) Repeats() bool {
	return g.Cause == WriterMoved || g.Cause == DisklessClientStranded
}

// LiveFacts describes the live handovers of this node.
type LiveFacts struct {
	Running *RunningHandover // nil: there is none
	// Refusal returns why the rules of marsadm forbid a handover; nil if they do not. It reads only the links of the decision.
	Refusal func(schema.LiveHandover) error

	Outcome    schema.ServingState // what this node has published about earlier handovers
	Retried    bool                // a handover that no command has requested has failed ...
	RetryWaits bool                // ... a short time ago

	FollowTo string // the member with the writer that the primary role has to follow; "": there is none
	Followed uint64 // the writer that the last handover has followed

	// ReturnDue is set if a handover to this node has had its time to succeed, and is still recent. Only then the
	// following fields are valid.
	ReturnDue bool
	MayReturn bool     // the rules of marsadm let the old primary have its designation back
	Absent    []string // the diskless clients that have not connected to this node lately
}

// RunningHandover describes a live handover on the old primary.
type RunningHandover struct {
	Goal          HandoverGoal
	Began         symlinktree.Stamp
	ProbesOverdue bool  // the diskless clients have had their time to test the connection to the next primary
	Expired       bool  // its timeout has expired
	Started       bool  // the disks have begun to catch up
	CaughtUp      bool  // both disks have the whole log, and the writes pause
	Err           error // why the disks have not caught up
}

// StopFacts describes a marsd that hands the primary role over before it stops.
type StopFacts struct {
	Wanted bool
	Failed []string // the members that have not got the primary role
	Unused bool     // the device has had no users at some time since
}

// RoleDevice describes the devices as far as they depend on the role of this node. Its fields are those of Facts.
type RoleDevice struct {
	OpenCount       int
	Held, HeldInUse bool
}

// RoleDeviceOf leaves out the devices of a remote attachment: their requests are forwarded, so their users keep no
// primary role here.
func RoleDeviceOf(f *Facts) RoleDevice {
	switch r := f.Remote; {
	case r != nil && r.Own != nil:
		return RoleDevice{}
	case r != nil && r.Opened:
		return RoleDevice{OpenCount: f.OpenCount}
	}
	return RoleDevice{OpenCount: f.OpenCount, Held: f.Held, HeldInUse: f.HeldInUse}
}
