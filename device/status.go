package device

import (
	"time"

	"mars/device/internal/report"
	"mars/internal/storage/snapshot"
	"mars/logfile"
)

// Mode is what an Engine is doing.
type Mode int

// The modes of an Engine.
const (
	Idle       Mode = iota // neither replays nor logs
	Replaying              // secondary: records of the fetched log are applied as they become durable
	Recovering             // primary: this node's log is being scanned
	Logging                // primary: writes are accepted
	LogFailed              // primary: the log failed, writes wait for another one, or get EIO
	Closed
	Draining  // primary before emergency mode: the log is closed, and writers wait
	Bypassing // primary in emergency mode: requests go to the disk, nothing is logged
)

func (m Mode) String() string {
	return [...]string{"idle", "replaying", "recovering", "logging", "error", "closed", "draining", "bypassing"}[m]
}

// Counters count since OpenEngine.
type Counters struct {
	ReadOps, ReadBytes      int64 // clients
	WriteOps, WriteBytes    int64 // clients, TRIM and WRITE_ZEROES included
	FlushOps                int64
	ReplayOps, ReplayBytes  int64 // records and payload bytes taken from logs by replay or recovery
	LogBytes                int64 // bytes appended to own logs
	DirectBytes             int64 // bytes written by clients in emergency mode
	WritebackOps            int64 // writes to the disk
	WritebackBytes          int64 // bytes written to the disk, zeroed ranges excluded
	Cycles, FailedCycles    int64 // writeback cycles
	SyncSame, SyncDifferent int64 // bytes compared by resyncs
	SyncRepeated, LogSyncs  int64 // chunks that a resync copied again; fdatasyncs of this node's log by the engine
	WriterWaits             int64 // writers that waited for room in the index
	WriterWaited            time.Duration
	ReplicaReads            int64 // reads of clients that a replica has answered
	HealedBytes             int64 // of bad or corrupt blocks and damaged records that were rewritten
	HealedDiskBytes         int64 // the part of HealedBytes that was on the disk
	HealedBlocks            int64 // blocks that did not match their checksums, and were rewritten
	CorrectedChecksums      int64 // blocks whose checksums were wrong instead
}

// Status is a snapshot of an Engine.
type Status struct {
	Mode     Mode
	Size     int64
	Current  logfile.Name     // log that is written or replayed
	Applied  logfile.Position // replay position: everything before it is on the disk
	DirtyEnd int64            // end of the dirty zone in Applied.Log; equal to Applied.Offset if the disk is exactly there
	// IngestEnd is the end of the records in the index. Reads return the state there.
	IngestEnd logfile.Position
	// LogEnd and LogDurable belong to Current: its length and durable length.
	LogEnd, LogDurable int64

	Extents    int   // held in the index
	IndexLimit int   // most extents in the index
	DirtyBytes int64 // device bytes that the disk lacks (zeroed ranges excluded)
	LogBacklog int64 // log bytes between Applied and IngestEnd

	Replay    bool  // the replay switch
	TornAt    int64 // Current is durable up to here, inside a record; replay waits for the rest of that. 0: it does not
	ReplayErr error // *logfile.TornError or *logfile.CorruptError: replay stopped there
	DiskErr   error // writeback or a resync is failing and being retried, or the last read of a client failed
	LogErr    error // this node's log failed
	// DiskFailure is set while the disk cannot be used; DiskErr is set then, too.
	DiskFailure *DiskFailure
	// LastFault is the last error of the disk since OpenEngine, even if the disk has worked since; nil: none.
	LastFault  *DiskFault
	LogFull    bool // LogErr is a lack of space
	JournalErr error
	Throttled  bool // large writes are delayed, because space for logs runs out

	RewindMark bool // the index has a barrier of a rollback, so the snapshot store does not know its state yet

	Confirm   ConfirmStatus
	Growth    GrowthStatus
	Checksums ChecksumStatus

	Counters Counters
}

// Counters returns the counters of the Status, at less cost.
func (e *Engine) Counters() Counters { return readCounters(&e.rep.Counters) }

// Status returns a snapshot.
func (e *Engine) Status() Status {
	s := Status{Size: e.Size(), IndexLimit: e.cfg.IndexLimit, Counters: readCounters(&e.rep.Counters)}
	s.Replay, s.ReplayErr = e.replay.State()
	s.LastFault = e.rep.LastFault()
	torn := e.replay.Torn()
	s.Confirm = e.confirm.Status()
	s.Growth = e.grow.snapshot()
	s.Growth.ReplayWaits = e.replay.WaitsForGrowth()
	s.Growth.Record = e.replay.AwaitedLayout()
	s.Checksums = e.Checksums()
	s.Throttled = e.throttled()
	s.RewindMark = e.idx.HasBarrier(snapshot.IsRewindBarrier)
	s.LogFull, s.LogErr = e.logging.Failure()
	w := e.logging.Writer()
	x := e.idx.Stats()
	s.IngestEnd = x.End
	s.Extents = x.Extents
	s.DirtyBytes = x.DataBytes
	s.LogBacklog = x.LogBytes
	e.mu.Lock()
	wb := e.wb.State() // under mu, so that it belongs to the mode
	s.Mode = e.mode
	s.Applied = wb.Applied
	s.DirtyEnd = wb.DirtyEnd
	s.DiskErr = wb.DiskErr
	s.JournalErr = wb.CheckpointerErr
	e.mu.Unlock()
	if lost := e.disk.Truncated(); lost != nil {
		s.DiskErr = lost
	}
	s.DiskFailure = e.diskFailure()
	if s.DiskErr == nil && s.DiskFailure != nil {
		s.DiskErr = s.DiskFailure.Err
	}
	if s.DiskErr == nil {
		s.DiskErr = e.rep.LastReadError()
	}
	s.Current = s.IngestEnd.Log
	if torn > s.IngestEnd.Offset && s.Mode == Replaying {
		s.TornAt = torn
	}
	if w != nil && w.Name() == s.Current {
		s.LogEnd, s.LogDurable = s.IngestEnd.Offset, w.Durable()
	} else {
		// A missing file counts as empty.
		s.LogEnd, _ = e.cfg.Chain.Size(s.Current)
		s.LogDurable, _ = e.cfg.Chain.Durable(s.Current)
	}
	return s
}

// readCounters reads the live counters.
func readCounters(c *report.Counters) Counters {
	return Counters{
		ReadOps: c.ReadOps.Load(), ReadBytes: c.ReadBytes.Load(),
		WriteOps: c.WriteOps.Load(), WriteBytes: c.WriteBytes.Load(), FlushOps: c.FlushOps.Load(),
		ReplayOps: c.ReplayOps.Load(), ReplayBytes: c.ReplayBytes.Load(),
		LogBytes: c.LogBytes.Load(), LogSyncs: c.LogSyncs.Load(),
		WritebackOps: c.WritebackOps.Load(), WritebackBytes: c.WritebackBytes.Load(),
		Cycles: c.Cycles.Load(), FailedCycles: c.FailedCycles.Load(),
		SyncSame: c.SyncSame.Load(), SyncDifferent: c.SyncDifferent.Load(), SyncRepeated: c.SyncRepeated.Load(),
		DirectBytes: c.DirectBytes.Load(), ReplicaReads: c.ReplicaReads.Load(), HealedBytes: c.RepairedBytes.Load(),
		HealedDiskBytes: c.RepairedDiskBytes.Load(), HealedBlocks: c.HealedBlocks.Load(), CorrectedChecksums: c.CorrectedChecksums.Load(),
		WriterWaits: c.WriterWaits.Load(), WriterWaited: time.Duration(c.WriterWaited.Load()),
	}
}
