package plan

import (
	"fmt"

	"mars/logfile"
	"mars/symlinktree"
)

// The actions on the writer lock and the route of the requests.
type (
	// ForgetUsers notes that a node without a device has no hidden user.
	ForgetUsers struct{ Preliminary }
	// OpenWriterLock admits the requests of remote attachments, with the present layout.
	OpenWriterLock struct{ Preliminary }
	// CloseWriterLock ends their sessions.
	CloseWriterLock struct{ Preliminary }
	// BeginAttachment routes the requests of this node to a remote attachment.
	BeginAttachment struct {
		Preliminary
		ID       uint64 // 0: a new one, which no request has
		ReadOnly bool
	}
	// RevokeAttachment makes the attachment of this node stale.
	RevokeAttachment struct {
		Preliminary
		Reason string
	}
	// DropOpenOrder deletes a request that was withdrawn before its attachment has begun.
	DropOpenOrder struct{}
	// UseEngine routes the requests of this node to its engine, if it has one.
	UseEngine struct{ Routine }
	// ForwardTo tells the attachment of this node which member is primary.
	ForwardTo struct {
		Routine
		Primary string
	}
	// ForgetFailures lets the next user of the attachment begin without the failures of earlier ones.
	ForgetFailures struct{ Routine }
)

// The actions of a live handover.
type (
	// StartHandover announces a handover, and gives the clients of this node a remote attachment, so that they can
	// stay.
	StartHandover struct{ Goal HandoverGoal }
	// CatchUp brings the disks of both nodes to the end of the log, and then pauses the writes.
	CatchUp struct{}
	// ResumeWrites ends that pause. The disks have to catch up again.
	ResumeWrites struct{}
	// HandOver designates the next primary.
	HandOver struct{}
	// CancelHandover ends a handover that is not wanted any more.
	CancelHandover struct{}
	// AbandonHandover ends the handover of a node that is not designated primary any more, or stops.
	AbandonHandover struct{ Preliminary }
	// HurryHandover keeps the disk of the next primary close to its log, so that the pause is short.
	HurryHandover struct{ On bool }
	// StartProbe tests whether the attachment of this node reaches the next primary.
	StartProbe struct {
		To       string
		Handover symlinktree.Stamp // see schema.ServingState.Began
	}
	// StopProbe ends that test, and withdraws its result.
	StopProbe struct{}
	// FailHandover ends or refuses a handover, and publishes the reason.
	FailHandover struct {
		Routine // a refusal repeats as long as its reason lasts
		Goal    HandoverGoal
		Err     error
	}
	// ForgetOutcome withdraws what this node has published about earlier handovers.
	ForgetOutcome struct{}
	// ResetRetry lets the next handover that no command has requested begin at once.
	ResetRetry struct{}
	// ReturnRole designates the old primary again.
	ReturnRole struct{ To string }
	// NoteReturn delays the next handover to a member that has returned the primary role.
	NoteReturn struct{ From string }
	// AllowStop tells a stopping marsd that it need not wait for this resource.
	AllowStop struct{}
)

// The actions on the attachment of this node.
type (
	// ServeAttachment exports the volumes of the primary.
	ServeAttachment struct{}
	// CloseVolumes gives the devices the layout of the primary.
	CloseVolumes struct{}
	// CloseDevice removes the unused devices. Leftover: an earlier marsd has left them.
	CloseDevice struct{ Leftover bool }
	// RemakeBlock replaces an unused block device with a read-only or a writable one.
	RemakeBlock struct{ ReadOnly bool }
	// FlushAttachment makes the writes of an attachment durable before it is closed.
	FlushAttachment struct{}
	// EndAttachment deletes the attachment, unless a request has come since the decision.
	EndAttachment struct{ NeedsClaim bool }
	// LeaveAsClient closes the devices because marsd stops, or leaves them to the next marsd.
	LeaveAsClient struct{ DeviceStays bool }
)

// The actions on the right to write.
type (
	// GrantRight begins a log for the next writer.
	GrantRight struct {
		Writer uint64
		Log    logfile.Name
	}
	// InheritRight lets the device of the primary write before a log says so.
	InheritRight struct{}
	// ClaimDevice tries to prove that the devices have no hidden user.
	ClaimDevice struct{}
	// CountUsers tells a migration that the users which this round publishes are complete.
	CountUsers struct {
		Routine
		Successor uint64 // 0: there is none any more
	}
)

func (ForgetUsers) String() string     { return "forget users" }
func (OpenWriterLock) String() string  { return "open gate" }
func (CloseWriterLock) String() string { return "close gate" }
func (a BeginAttachment) String() string {
	return fmt.Sprintf("begin opening %d read-only=%t", a.ID, a.ReadOnly)
}
func (a RevokeAttachment) String() string { return "revoke opening: " + a.Reason }
func (DropOpenOrder) String() string      { return "drop order of opening" }
func (UseEngine) String() string          { return "use engine" }
func (a ForwardTo) String() string        { return "forward to " + a.Primary }
func (ForgetFailures) String() string     { return "forget failures" }

func (a StartHandover) String() string { return "start handover to " + a.Goal.To }
func (CatchUp) String() string         { return "catch up" }
func (ResumeWrites) String() string    { return "resume writes" }
func (HandOver) String() string        { return "hand over" }
func (CancelHandover) String() string  { return "cancel handover" }
func (AbandonHandover) String() string { return "abandon handover" }
func (a HurryHandover) String() string { return fmt.Sprintf("hurry %t", a.On) }
func (a StartProbe) String() string    { return "probe " + a.To }
func (StopProbe) String() string       { return "stop probe" }
func (a FailHandover) String() string  { return "fail handover: " + a.Err.Error() }
func (ForgetOutcome) String() string   { return "forget outcome" }
func (ResetRetry) String() string      { return "reset retry" }
func (a ReturnRole) String() string    { return "return role to " + a.To }
func (a NoteReturn) String() string    { return "note return from " + a.From }
func (AllowStop) String() string       { return "allow stop" }

func (ServeAttachment) String() string { return "serve opening" }
func (CloseVolumes) String() string    { return "close-volumes" }
func (CloseDevice) String() string     { return "close-device" }
func (RemakeBlock) String() string     { return "remake-block-device" }
func (FlushAttachment) String() string { return "flush opening" }
func (EndAttachment) String() string   { return "end opening" }
func (LeaveAsClient) String() string   { return "leave" }

func (GrantRight) String() string   { return "grant" }
func (InheritRight) String() string { return "inherit right" }
func (ClaimDevice) String() string  { return "claim-device" }
func (a CountUsers) String() string { return fmt.Sprintf("count users for %d", a.Successor) }
