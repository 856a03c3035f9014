package plan

import (
	"fmt"

	"mars/cluster/model/message"
	"mars/logfile"
	"mars/symlinktree"
)

// Action is one step toward the desired state. Repeating it does no harm.
type Action interface{ String() string }

// Routine marks the actions that each plan can have even if nothing changes. They embed it.
type Routine struct{}

func (Routine) routine() {}

// IsWork reports whether an action keeps its resource from counting as idle.
func IsWork(a Action) bool {
	_, routine := a.(interface{ routine() })
	return !routine
}

// Preliminary marks the actions that change facts on which the rest of a plan would rest. They embed it. Such an action
// is the only one of its plan: the worker executes it, and plans again in the same round. So that the round ends, the new
// facts must not ask for the action again, even if it has failed.
type Preliminary struct{}

func (Preliminary) preliminary() {}

// preliminaryAction is an action that embeds Preliminary. It is never a transition.
type preliminaryAction interface {
	Action
	preliminary()
}

// IsPreliminary reports whether a plan consists of a preliminaryAction.
func IsPreliminary(plan []Action) bool {
	if len(plan) != 1 {
		return false
	}
	_, ok := plan[0].(interface{ preliminary() })
	return ok
}

// Steps that open, close and change the disk and its engine.
type (
	// Attach opens the disk, and the engine at the position of the replay link.
	Attach struct{}
	// Detach stops all work on the resource and closes engine and disk.
	Detach struct{}
	// Recover scans the node's own logs from the replay position to their end. Known lists these logs in order with the
	// lengths that were published as durable: that much must be there. After it, a power failure may have left
	// anything. Force discards damaged data.
	Recover struct {
		Known []logfile.Position
		Force bool
	}
	// Resize makes the device larger; devices never shrink.
	Resize struct{ Size int64 }
	// PublishSize raises the link size. With Zeroed it first publishes that the new part consists of zeroes.
	PublishSize struct {
		Size   int64
		Zeroed bool
	}
	// Reshape opens and closes the disks of further volumes, and gives the engine another layout.
	Reshape struct {
		Layout string // see volume.Parse
		// Leads: this node is or becomes primary, so it has to have all of Layout at once. Its unfinished sync ends.
		Leads bool
		// Awaited, if not zero, is the log before which the replica lacks a volume that it should have.
		Awaited logfile.Name
	}
	// PublishLayout sets the link size to the layout of the primary. If that has new holes, Log begins first.
	PublishLayout struct{ Log logfile.Name }
	// MarkZeroed raises the sync progress of a complete replica to Size, up to which its disk is zeroed.
	MarkZeroed struct{ Size int64 }
	// StartWriteback writes dirty data to the disk without waiting for its age, unless records are still being added.
	StartWriteback struct{}
)

// Steps of a replica.
type (
	// Replay starts or stops replay of the current log. Stopping returns when the disk is exactly at a log position.
	Replay struct{ On bool }
	// NextLog continues replay in the following log.
	NextLog struct{ Log logfile.Name }
	// Fetch subscribes to a log of a peer; StopFetch ends the subscription.
	Fetch     FetchFact
	StopFetch struct{}
	// RefetchTail truncates a damaged copy at an offset, so that the rest is fetched again.
	RefetchTail struct {
		Log logfile.Name
		At  int64
	}
	// GiveUpTail truncates a copy before the part that cannot be read.
	GiveUpTail struct {
		Log logfile.Name
		At  int64
	}
	// Rewrite writes a copy again after fsync has failed for it.
	Rewrite struct{ Log logfile.Name }
	// EmptyCopy creates the copy of a log that has remained empty.
	EmptyCopy struct{ Log logfile.Name }
	// Sync copies what differs from the disk of the primary; StopSync stops that.
	Sync struct {
		Peer    string
		Restart bool
	}
	StopSync struct{}
	// RestartSync sets the progress of a resync back to 0, because its source was in emergency mode or has discarded
	// writes that were copied.
	RestartSync struct{}
	// StartOver moves an incomplete replica before a gap to the start of the log that the source is in, and sets the
	// progress of its resync back to 0: replay cannot cross the gap.
	StartOver struct {
		Source string
		At     logfile.Name
	}
)

// Steps of a primary.
type (
	// StartLogging makes the node actual primary. It creates a log of its own.
	StartLogging struct{ Log logfile.Name }
	// Demote ends the primary role: it writes everything back, removes the device and stops logging.
	Demote struct{}
	// Export makes the device available to clients.
	Export struct{}
	// RemoveLeftoverDevice removes the block device that an earlier marsd has left in the kernel.
	RemoveLeftoverDevice struct{}
	// Rotate continues in the next log of this node.
	Rotate struct{ Log logfile.Name }
	// LogLayout writes a layout record with the layout of this primary.
	LogLayout struct{}
	// ReplaceRemoved continues in the next log, because another program has removed or truncated the current one.
	ReplaceRemoved struct{ Log logfile.Name }
	// BypassLog begins emergency mode: writes go to the disk alone. Log is the first log after it.
	BypassLog struct{ Log logfile.Name }
	// SkipGap publishes a gap and moves to the start of Log after it. StartLogging opens that log later.
	SkipGap struct{ Log logfile.Name }
	// Redesignate makes this node, the actual primary, the designated one. The primary link names a former member.
	Redesignate struct{}
)

// Changes of links and logs.
type (
	// Purge deletes logs. With Everywhere, no member needs them, and a tombstone deletes them on all nodes. Otherwise
	// only the copies of this node are deleted.
	Purge struct {
		Logs       []logfile.Name
		Everywhere bool
	}
	// Discard moves logs out of the set of logs: they belong to a discarded branch, or only have the name of a log.
	Discard []logfile.Name
	// Relink publishes version links of this node again that were deleted.
	Relink []symlinktree.Version
	// MarkTailSynced marks the part by which the device has grown as synced on this node, up to Size.
	MarkTailSynced struct{ Size int64 }
	// InvalidateTail marks the part from From on as not synced. The device has grown, and another member has later
	// declared the new part of its own disk to be right. No log has that part. Or a volume has lost its disk.
	InvalidateTail struct{ From int64 }
	// Say publishes a message in the link msg-KEY. Key is one of the reasons. The message is cleared as soon as a plan
	// does not contain it.
	Say struct {
		Key, Text string
		Reason    message.Reason // zero if the key tells programs enough
	}
)

func (Attach) String() string { return "attach" }
func (Detach) String() string { return "detach" }
func (a Recover) String() string {
	var last logfile.Position
	if n := len(a.Known); n > 0 {
		last = a.Known[n-1]
	}
	return fmt.Sprintf("recover up to %s force=%v", last, a.Force)
}
func (a PublishSize) String() string {
	return fmt.Sprintf("publish size %d zeroed=%t", a.Size, a.Zeroed)
}
func (a Reshape) String() string      { return fmt.Sprintf("reshape to %s leads=%t", a.Layout, a.Leads) }
func (LogLayout) String() string      { return "log layout" }
func (PublishLayout) String() string  { return "publish layout" }
func (a MarkZeroed) String() string   { return fmt.Sprintf("mark zeroed to %d", a.Size) }
func (a Resize) String() string       { return fmt.Sprintf("resize to %d", a.Size) }
func (StartWriteback) String() string { return "start writeback" }

func (a Replay) String() string      { return fmt.Sprintf("replay %v", a.On) }
func (a NextLog) String() string     { return "next " + a.Log.String() }
func (a Fetch) String() string       { return "fetch " + a.Log.String() + " from " + a.Peer }
func (StopFetch) String() string     { return "stop-fetch" }
func (a RefetchTail) String() string { return fmt.Sprintf("refetch %s at %d", a.Log, a.At) }
func (a GiveUpTail) String() string  { return fmt.Sprintf("cut %s at %d", a.Log, a.At) }
func (a Rewrite) String() string     { return "rewrite " + a.Log.String() }
func (a EmptyCopy) String() string   { return "empty copy of " + a.Log.String() }
func (a Sync) String() string        { return fmt.Sprintf("sync from %s restart=%v", a.Peer, a.Restart) }
func (StopSync) String() string      { return "stop-sync" }
func (RestartSync) String() string   { return "restart sync" }
func (a StartOver) String() string   { return fmt.Sprintf("start over at %s of %s", a.At, a.Source) }

func (a StartLogging) String() string       { return "start logging " + a.Log.String() }
func (Demote) String() string               { return "demote" }
func (Export) String() string               { return "export" }
func (RemoveLeftoverDevice) String() string { return "remove leftover device" }
func (a Rotate) String() string             { return "rotate " + a.Log.String() }
func (a ReplaceRemoved) String() string     { return "replace the removed log by " + a.Log.String() }
func (a BypassLog) String() string          { return "bypass log, next " + a.Log.String() }
func (a SkipGap) String() string            { return "skip gap, next " + a.Log.String() }
func (Redesignate) String() string          { return "redesignate" }

func (a Purge) String() string {
	return fmt.Sprintf("purge %d logs up to %s everywhere=%v", len(a.Logs), a.Logs[len(a.Logs)-1], a.Everywhere)
}
func (a Discard) String() string        { return fmt.Sprintf("discard %d logs from %s", len(a), a[0]) }
func (a Relink) String() string         { return fmt.Sprintf("relink %d from %s", len(a), a[len(a)-1].Log()) }
func (a MarkTailSynced) String() string { return fmt.Sprintf("mark tail synced to %d", a.Size) }
func (a InvalidateTail) String() string { return fmt.Sprintf("invalidate tail from %d", a.From) }
func (a Say) String() string            { return a.Key + ": " + a.Text }
