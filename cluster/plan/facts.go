package plan

import (
	"mars/cluster/model/space"
	"mars/internal/format/volume"
	"mars/logfile"
	"mars/symlinktree"
)

// Mode is the state of a resource's engine on this node.
type Mode int

const (
	ModeDetached  Mode = iota // disk closed
	ModeIdle                  // disk open, neither replaying nor logging
	ModeReplaying             // replaying a log
	ModeLogging               // actual primary, or writing back after having been one
)

func (m Mode) String() string {
	return [...]string{"detached", "idle", "replaying", "logging"}[m]
}

// LogFact is a logfile on this node.
type LogFact struct {
	Name logfile.Name
	Size int64 // durable bytes
}

// Damage tells why the recovery of this node's own logs cannot reach their end.
type Damage struct {
	At     logfile.Position // end of the last valid record
	Lost   int64            // bytes after At that would be discarded
	Reason string
	Forced bool // the attempt to discard them has failed, too
}

// FetchFact describes a subscription to a log of a peer.
type FetchFact struct {
	Log   logfile.Name
	Peer  string
	Limit int64 // the history leaves the log here, so nothing beyond is copied; -1: no limit
}

// ZeroingFact describes the zeroing of the disk after the end of the device.
type ZeroingFact struct {
	Ready       int64  // the disk is zero up to this offset, durably
	Progress    int64  // the offset that zeroing has reached
	Slow        bool   // it has been running for longer than a failover should wait
	Failed      string // why the last attempt has failed
	ReplayWaits bool   // the next record lies after the end of the device
}

// Facts is what Decide knows about this node besides the tree. It is a plain value, so that a table test can describe
// any situation.
type Facts struct {
	Node string

	// Busy names the running transition (attach, recover, ...). No other one begins until it has ended.
	Busy string
	// Holdoff tells why the last transition failed. No other one begins while it is set.
	Holdoff string

	// ResizeFailed tells why the last attempt to enlarge the device failed.
	ResizeFailed string
	// Zeroing tells how far the disk is prepared for a larger device.
	Zeroing ZeroingFact

	Layout volume.Layout // of the engine; nil stands for one volume
	// LayoutRecord is the layout of the record before which replay waits; nil: there is none.
	LayoutRecord volume.Layout
	// LayoutLogged is where this engine has written a record of its present layout; zero: it has not.
	LayoutLogged logfile.Position

	Disks      map[string]int64 // sizes of the open disks, by volume; only if Layout has further volumes
	DiskFailed bool             // the disk of a further volume could not be opened just now

	Mode      Mode
	Pausing   bool         // ModeIdle: replay is off, but the last records are still being written to the disk
	Size      int64        // of the device, in bytes
	Recovered bool         // this node has scanned its log since attach
	Current   logfile.Name // the log that the engine replays or writes
	Ingested  int64        // end of the last record of Current that the engine has read
	Dirty     bool         // the disk lacks records that were logged or replayed
	LogSize   int64        // length of the log being written (ModeLogging)
	LogState  LogState     // of Current
	TornAt    int64        // length of Current when replay found its last record incomplete; 0: it is complete
	Damaged   string       // why replay stopped at a damaged record; empty: it did not
	DamagedAt int64        // offset of that record; -1: the log could not be read, which is no proof of damage
	// TailCutAt is where GiveUpTail has cut a copy last.
	TailCutAt logfile.Position
	Refetches int // how often Current was fetched again since replay last made progress

	Damage    *Damage    // why this node's logs cannot be recovered; nil: they can
	GivenUp   int        // highest number of a log of which a part or everything was discarded
	OtherDisk *OtherDisk // the disk lacks writes that this node has made, so it stays closed; nil: it does not

	Tainted bool // the disk may have writes of Current that were lost from the log when its damage was discarded

	Logs       []LogFact
	Listed     bool           // the directory was listed for these facts, which happens about once a second
	Stale      []logfile.Name // copies, not in Logs, with another identity than the writer has recorded for their name
	RefusedLog logfile.Name   // the log that does not continue what the disk has, by the check of the engine; zero: none
	OtherLog   logfile.Name   // the log of which the copy here differs from that of the writer; zero: none
	Unsynced   logfile.Name   // a copy for which fsync has failed; zero: none

	Exported   bool
	Unexported bool // a volume is not exported, although others are
	Withheld   bool // a rollback is unfinished, so a primary must not export its device
	Held       bool // an earlier marsd has left a block device in the kernel
	HeldInUse  bool // ... and clients have had it open since then
	OpenCount  int

	Fetch         *FetchFact
	FetchStalled  bool            // ... and no data has arrived for a long time, although another member has more
	FetchError    string          // why the last subscription failed; empty once data has arrived again
	FetchTimedOut bool            // ... because its connection has timed out
	Avoid         map[string]bool // peers that failed recently as a source: not asked
	Distrust      map[string]bool // peers that sent damaged data, or nothing, recently: asked last
	Syncing       string          // source of the running resync; empty: none runs
	SyncStalled   bool            // ... and it has not made progress for a long time

	Restored    symlinktree.Replay // position of this node before it was restored from an older state; zero: it was not
	Unconfirmed bool               // only links from peers say that this node is a member

	Heard         bool   // since the start, each member has answered once, or was found unreachable
	Unheard       string // a member that has connected and whose changes have not arrived yet
	Refused       string // a member whose changes are refused, because the clocks differ too much
	Protected     bool   // no request of another node may destroy the recovery window; see the code in pitr*.go
	PastLacksRoom string // why a protected recovery window must not grow

	Alive   map[string]bool // reachable peers
	Awaited map[string]bool // peers that have to confirm the designation of this node
	Closing bool            // marsd is stopping
	Deposed bool            // this node has lost the role record, and has to stop serving whatever the link primary says

	RotateSize int64 // bytes at which a log is rotated; 0: only on demand

	Space      space.State
	SyncQueued bool // the resync waits, because the sync-limit of this node is reached

	// The parts of a worker collect the following facts. With the zero value their planners add no action.

	Step      StepFacts
	PreResync *PreResyncFacts // nil: there is neither a request nor a restored snapshot, or no step can run
	Failover  *FailoverFacts  // nil: the resource needs no role record
	Remote    *RemoteFacts    // nil: unknown
	Absence   *AbsenceFacts   // nil: the disk is closed
	BadBlocks *BadBlockFacts  // nil: the disk is closed, or has no bad blocks
	Site      *SiteFacts      // nil: unknown
	Service   *ServiceFacts   // nil: the resource has no service, and this node has nothing of a former one
	OwnLog    *OwnLogFacts    // nil: the caller cannot execute ScanLogs
	Rewind    RewindFacts
	LogLimit  *LimitLog // the one in force; nil: there is no engine

	PreResyncReview *PreResyncReviewFacts // nil: there is no pre-resync snapshot, no step can run, or this round has acted on these facts
	Route           *RouteFacts           // nil: unknown. Otherwise Remote is set, too
	Requests        *RequestFacts         // nil: unknown
	SyncMode        *SyncModeFacts        // nil: unknown

	// PreResyncLacksRoom tells why a resync must not overwrite more of its pre-resync snapshot; empty if it
	// may.
	PreResyncLacksRoom string

	// DamagedEnd is the end of the valid records in a copy that a fetch could not continue; zero: there is none.
	DamagedEnd logfile.Position

	// UnheardSuccessors has the members that can have been promoted while this node was down, and of which it has no
	// fresh news.
	UnheardSuccessors []string

	// RecentDesignation is set if this node has just learned of its designation, so that more links can follow.
	RecentDesignation bool

	// FuseMissing is set if an exported volume lacks the block device that marsadm attach-fuse or a reload has made due.
	FuseMissing bool
	// FuseUnwanted is set if a device of marsadm attach-fuse is not requested any more, or the kernel can replace it.
	FuseUnwanted bool
}

// Replaying reports whether records are written to the disk, including the last ones after replay was paused.
func (f *Facts) Replaying() bool { return f.Mode == ModeReplaying || f.Pausing }

// FindLog returns a logfile of this node.
func (f *Facts) FindLog(n logfile.Name) (LogFact, bool) {
	for _, l := range f.Logs {
		if l.Name == n {
			return l, true
		}
	}
	return LogFact{}, false
}

// SizeOf returns the durable length of a logfile of this node; 0 if it does not exist.
func (f *Facts) SizeOf(n logfile.Name) int64 {
	l, _ := f.FindLog(n)
	return l.Size
}

// OtherDisk is the result of comparing the disk with what this node has written to it.
type OtherDisk struct {
	Differ, Places int // number of sampled blocks, and how many of them differ
	At             logfile.Position
	Decided        bool // the operator has decided about the disk, so marsd checks it again
}
