package worker

import (
	"log/slog"
	"sync/atomic"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/daemon/archiver"
	"mars/cluster/daemon/autorole"
	"mars/cluster/daemon/export"
	"mars/cluster/daemon/logs"
	"mars/cluster/daemon/peers"
	"mars/cluster/daemon/resync"
	"mars/cluster/daemon/scrub"
	"mars/cluster/daemon/services"
	"mars/cluster/daemon/snapshots"
	"mars/cluster/model/elapsed"
	"mars/cluster/model/space"
	"mars/device"
	"mars/internal/storage/blocksums"
	"mars/internal/sys/pagecache"
	"mars/internal/sys/vfs"
	"mars/internal/sys/window"
	"mars/symlinktree"
)

// Config has the settings of the workers of a node. cluster.Config describes those without a remark.
type Config struct {
	Node string
	Root string
	FS   vfs.FS
	Now  func() time.Time
	Log  *slog.Logger

	Heartbeat       time.Duration
	AliveWindow     time.Duration
	Publish         time.Duration
	Scan            time.Duration
	RetryMin        time.Duration
	RetryMax        time.Duration
	FirstContact    time.Duration
	StartAloneAfter time.Duration
	SyncInterval    time.Duration
	EmergencyHold   time.Duration
	WritebackAge    time.Duration
	DiskGracePeriod time.Duration
	DiskDeadline    time.Duration
	NBDDeadTimeout  time.Duration

	BatchProgress bool // Publish is the default, so the progress of a trickle may be published less often
	Durability    device.Durability
	KernelLogs    bool // logs are written so that a kernel MARS can replay them
	Reserves      space.Reserves
	Emergency     bool
	Throttle      device.Throttle
	IndexMemory   int64
	ChecksumCache int64
	SyncSizes     device.SyncSizes
	SnapshotDir   string
	SecretDir     string                 // it also has the named backup targets
	DiscardZeroes func(disk string) bool // whether the disk reads zeroes after a discard

	BlockDevices export.BlockDevices
	FuseDevices  export.FuseMaker
}

// Shared has the parts of a node that all its workers use. A worker knows nothing else of its node.
type Shared struct {
	Tree         *symlinktree.Tree
	LinkAges     *elapsed.Links
	Peers        *peers.Set
	Merger       *peers.Merger
	Auto         *autorole.Service
	Services     services.Host
	Exports      *export.Server
	Leftovers    *export.Leftovers
	PageCache    *pagecache.Budget
	Space        *space.Watch
	SpaceMonitor SpaceMonitor
	SnapshotRoom *snapshots.Room
	LogSaver     *logs.Saver
	Node         Node

	started symlinktree.Stamp // newer than all links of earlier runs of marsd
}

// Node is what a worker asks of the node itself. The methods can be called from any goroutine.
type Node interface {
	// Links returns the links of the cluster. Broken ones have their last readable value.
	Links() *symlinktree.Snapshot
	// Abandoned reports whether the node ends like a killed process, and so must not write anything more.
	Abandoned() bool
	// PublishFormerResources tells the peers again which ended memberships still have a device in use. It logs a failure.
	PublishFormerResources()
	// ApplyFailover writes the links of an automatic failover as a command does. It blocks until they are written.
	ApplyFailover(r symlinktree.Resource, log *slog.Logger, batch []change.Op) error
}

// SpaceMonitor measures the free space for logs, and updates Shared.Space. The methods can be called from any goroutine.
type SpaceMonitor interface {
	// Measure returns after a new measurement. It logs a failure.
	Measure()
	// MeasureSoon asks for a measurement, and does not block.
	MeasureSoon()
	// MayFetch counts fetched bytes. It returns fetch.ErrSpace if the space level has reached stop.
	MayFetch(bytes int, stop int) error
}

// limits keep the workers of a node together within its memory, bandwidth and space.
type limits struct {
	transfers    *window.Budget // memory of resyncs, repairs, rollbacks and moves
	verifiers    scrub.Shared
	checksums    *blocksums.Cache
	slots        resync.Slots
	backlogs     logs.BacklogSpace
	archiveTurns archiver.Turns
	firstImages  archiver.Turns
	starts       startQueue
	rotateSize   atomic.Int64
}

// siblings finds the other workers of the node. Resyncs take turns with them, and a clone reads from one of them.
type siblings interface {
	Get(symlinktree.Resource) *Worker
	All() []*Worker
}
