package device

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"mars/device/internal/disk"
	"mars/device/internal/report"
	"mars/internal/format/blockquery"
	"mars/internal/format/lineage"
	"mars/internal/storage/blocksums"
	"mars/internal/storage/editsign"
	"mars/internal/storage/emptymap"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/pagecache"
	"mars/internal/sys/window"
	"mars/logfile"
)

// Durability says when a write is acknowledged (promise P2).
type Durability int

const (
	// DurabilityFlush acknowledges after write(2) to the log; FLUSH and FUA wait
	// for fdatasync of the log. The default.
	DurabilityFlush Durability = iota
	// DurabilityAlways makes every write durable before it is acknowledged.
	DurabilityAlways
	// DurabilityNone keeps the order of writes, and answers FLUSH and FUA without a sync.
	DurabilityNone
)

func (d Durability) String() string {
	switch d {
	case DurabilityFlush:
		return "flush"
	case DurabilityAlways:
		return "always"
	case DurabilityNone:
		return "none"
	}
	return fmt.Sprintf("durability(%d)", int(d))
}

// ParseDurability reads the value of --durability.
func ParseDurability(s string) (Durability, error) {
	for _, d := range []Durability{DurabilityFlush, DurabilityAlways, DurabilityNone} {
		if s == d.String() {
			return d, nil
		}
	}
	return 0, fmt.Errorf("durability %q: want flush, always or none", s)
}

// PositionStore stores and publishes the replay position of the disk, so that recovery knows where to continue after a crash.
// All methods are idempotent and may block. If one fails, the engine repeats the step later. The engine never has two
// calls in flight.
type PositionStore interface {
	// Dirty is called before log data after the last announced end is written to the disk. From then on the disk can
	// have any part of the records [min, end) of log: the dirty zone.
	Dirty(log logfile.Name, min, end int64) error
	// Checkpoint is called after the disk was flushed: it has everything before min of log. end is the end of the dirty
	// zone. If it equals min, the disk is exactly the log up to min.
	Checkpoint(log logfile.Name, min, end int64) error
}

// Event is something that happened to an engine, at a log position.
type Event = report.Event

// EventKind classifies an Event.
type EventKind = report.EventKind

// The kinds of Event.
const (
	EventDiskError   = report.EventDiskError   // writeback or flush failed; it is being retried
	EventDiskOK      = report.EventDiskOK      // the first success after EventDiskError
	EventLogError    = report.EventLogError    // this node's log failed; writes wait, or get EIO, until StartLogging
	EventReplayError = report.EventReplayError // replay stopped at a torn or damaged record
	EventCheckpoint  = report.EventCheckpoint  // the replay position has moved
	EventTornTail    = report.EventTornTail    // recovery has cut a torn tail off the log
)

// EngineConfig has the parts and settings of an Engine. The caller closes Disk and Chain, after Engine.Close.
type EngineConfig struct {
	Resource    string // for messages
	Host        string // this node; the engine writes only logs of this host
	Disk        *Disk
	Chain       *logfile.Chain
	Size        int64 // logical size in bytes, at most that of the disk
	Positions   PositionStore
	Changes     *ChangeTracker           // regions written, for an incremental resync when logs are gone; nil: not recorded
	Fingerprint *Fingerprint             // digests that recognise the disk; nil: not collected
	Empty       emptymap.Owner           // for the map of empty ranges of block devices; zero: none is kept
	Checksums   blocksums.Config         // for the checksum of each block, which Empty identifies, too; zero: none are kept
	EditSigns   *editsign.Store          // notices an edit of the closed disk; nil: nothing does
	Lineage     *lineage.Tracker         // checks and records what each log continues; nil: neither is done
	Snapshots   *snapshot.Store          // keeps the old content of the disk for snapshots; nil: there are none
	PageCache   *pagecache.Budget        // limits what writes to Disk leave in the page cache, and sizes the steps of writeback; nil: no limit
	Transfers   *window.Budget           // limits the memory of resyncs, together with other transfers; nil: each has its own limit
	Replicas    blockquery.ReplicaSource // answer the reads that the disk or a log cannot; nil: these fail
	Now         func() time.Time         // wall clock, for the stamps of records
	Log         *slog.Logger             // names the resource in each line

	// RecordAge returns how long ago the record at a position was written, for SetReplayDelay. It must not block. nil: the
	// difference between Now and its stamp.
	RecordAge func(at logfile.Position, stamp time.Time) time.Duration

	// AtMark is called when the disk is exactly at a barrier of the log (Engine.Mark). It returns the snapshot to take
	// there, or false for none. It must not block or call the engine. It is not called inside a dirty zone or during a
	// resync, and can be called twice for a barrier after a crash. nil: barriers are ignored. For a barrier of a
	// rollback, only the second result counts: whether the disk is consistent.
	AtMark func(token string) (snapshot.Spec, bool)

	Throttle   Throttle // zero: none
	Durability Durability
	MaxRecord  int // payload bytes of one record; default logfile.MaxPayload
	// most extents in the index, about ExtentBytes each; writers are slowed down from a quarter of it on, and wait at
	// the limit. Default 2<<20
	IndexLimit int
	// age of the oldest dirty data at which writeback starts; a primary under load waits up to ten times as long.
	// Default 2 s. A pause of a tenth of it starts writeback earlier; with the default, not during a steady trickle
	WritebackAge   time.Duration
	WritebackBytes int64         // logged bytes that start writeback at once. Default 256 MiB
	WritebackJobs  int           // batches of disk writes in flight. Default 4
	SyncInterval   time.Duration // the log is synced at latest this long after a write. Default 10 ms
	RetryMin       time.Duration // first pause after a failed writeback; doubles. Default 100 ms
	RetryMax       time.Duration // longest pause. Default 10 s
	RepairInterval time.Duration // how often a stopped replay reads the log again. Default 1 s
	RotateTimeout  time.Duration // longest wait of Rotate for a free memtable. Default 30 s
	CloseTimeout   time.Duration // longest writeback of Close. Default 60 s
	HoldTimeout    time.Duration // how long clients and control operations wait for a frozen disk before its Hold ends. Default 5 s
	// how long writers wait for StartBypass or StartLogging after a failure of the log, while writeback makes no
	// progress; 0: they get EIO at once
	BypassTimeout    time.Duration
	DiskErrorTimeout time.Duration // how long the disk must be full or give errors before that is a DiskFailure. Default 10 s
	DiskDeadline     time.Duration // how long the disk may give no answer before that is a DiskFailure. Default 30 s
	FullFails        bool          // writers get ENOSPC at once when the log has no space, because StartBypass will not be called
	// TRIM and WRITE_ZEROES are logged as zero payloads, and only whole sectors are written, for the original's readers
	ZeroesAsWrites bool
	// when zeroes are written after the end of the log; not used with ZeroesAsWrites. Default logfile.DefaultFill
	LogFill    logfile.Fill
	FullSync   SyncSizes    // sizes of the parts of a resync
	ReaderMode logfile.Mode // how strict replay reads; default logfile.Compat

	// Events, if set, is called for each Event. It must not block or call the engine.
	Events func(Event)
}

// ExtentBytes is the memory that an extent of the index takes, in bytes.
const ExtentBytes = 64

// DefaultEngineConfig returns the settings that replace zero values.
func DefaultEngineConfig() EngineConfig {
	return EngineConfig{
		MaxRecord:        logfile.MaxPayload,
		IndexLimit:       2 << 20,
		WritebackAge:     2 * time.Second,
		WritebackBytes:   256 << 20,
		WritebackJobs:    4,
		SyncInterval:     10 * time.Millisecond,
		RetryMin:         100 * time.Millisecond,
		RetryMax:         10 * time.Second,
		RepairInterval:   time.Second,
		RotateTimeout:    30 * time.Second,
		CloseTimeout:     time.Minute,
		HoldTimeout:      5 * time.Second,
		DiskDeadline:     disk.DefaultDeadline,
		DiskErrorTimeout: 10 * time.Second,
	}
}

func (c EngineConfig) withDefaults() EngineConfig {
	d := DefaultEngineConfig()
	c.MaxRecord = cmp.Or(c.MaxRecord, d.MaxRecord)
	c.IndexLimit = cmp.Or(c.IndexLimit, d.IndexLimit)
	c.WritebackAge = cmp.Or(c.WritebackAge, d.WritebackAge)
	c.WritebackBytes = cmp.Or(c.WritebackBytes, d.WritebackBytes)
	c.WritebackJobs = cmp.Or(c.WritebackJobs, d.WritebackJobs)
	c.SyncInterval = cmp.Or(c.SyncInterval, d.SyncInterval)
	c.RetryMin = cmp.Or(c.RetryMin, d.RetryMin)
	c.RetryMax = cmp.Or(c.RetryMax, d.RetryMax)
	c.RepairInterval = cmp.Or(c.RepairInterval, d.RepairInterval)
	c.RotateTimeout = cmp.Or(c.RotateTimeout, d.RotateTimeout)
	c.CloseTimeout = cmp.Or(c.CloseTimeout, d.CloseTimeout)
	c.HoldTimeout = cmp.Or(c.HoldTimeout, d.HoldTimeout)
	c.DiskDeadline = cmp.Or(c.DiskDeadline, d.DiskDeadline)
	c.DiskErrorTimeout = cmp.Or(c.DiskErrorTimeout, d.DiskErrorTimeout)
	c.LogFill = cmp.Or(c.LogFill, logfile.DefaultFill())
	c.Log = cmp.Or(c.Log, slog.Default())
	c.FullSync = c.FullSync.withDefaults()
	if c.Now == nil {
		c.Now = time.Now
	}
	return c
}

// indexLimits are the limits of the extent index.
func (c *EngineConfig) indexLimits() extent.Limits {
	return extent.Limits{Extents: c.IndexLimit, WakeBytes: c.WritebackBytes, WakeBulk: pagecache.Window(c.PageCache)}
}

// Validate returns an error that names all invalid settings.
func (c EngineConfig) Validate() error {
	c = c.withDefaults()
	var errs []error
	bad := func(cond bool, format string, args ...any) {
		if cond {
			errs = append(errs, fmt.Errorf("resource %s: "+format, append([]any{c.Resource}, args...)...))
		}
	}
	bad(c.Resource == "" || c.Host == "", "resource and host must be named (host %q)", c.Host)
	bad(c.Disk == nil || c.Chain == nil || c.Positions == nil, "disk, chain and position store must be set")
	bad(c.Checksums.FS != nil && c.Checksums.Cache == nil, "the checksums need a cache")
	bad(c.Size <= 0, "size %d is not positive", c.Size)
	if c.Disk != nil {
		bad(c.Size > c.Disk.Size(), "size %d is larger than disk %s (%d bytes); use a larger disk or a smaller size",
			c.Size, c.Disk.Path(), c.Disk.Size())
	}
	bad(c.MaxRecord < 512 || c.MaxRecord > logfile.MaxPayload, "MaxRecord %d is not between 512 and %d", c.MaxRecord, logfile.MaxPayload)
	bad(!c.FullSync.valid(), "sizes of a full sync %+v do not fit together", c.FullSync)
	bad(c.IndexLimit < 64, "IndexLimit %d is less than 64", c.IndexLimit)
	bad(c.Durability < DurabilityFlush || c.Durability > DurabilityNone, "unknown %v", c.Durability)
	shortest := min(c.WritebackAge, c.SyncInterval, c.RetryMin, c.RotateTimeout, c.CloseTimeout, c.HoldTimeout,
		c.BypassTimeout, c.RepairInterval, c.DiskDeadline)
	negative := shortest < 0 || c.WritebackBytes < 0 || c.WritebackJobs < 0
	bad(negative || c.RetryMax < c.RetryMin, "negative interval, or RetryMax below RetryMin")
	return errors.Join(errors.Join(errs...), c.Throttle.Validate())
}

// SyncSource is the device that a resync copies from.
type SyncSource = blockquery.SyncSource
