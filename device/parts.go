package device

import (
	"cmp"
	"context"

	"mars/device/internal/disk"
	"mars/device/internal/logging"
	"mars/device/internal/logio"
	"mars/device/internal/readrepair"
	"mars/device/internal/replay"
	"mars/device/internal/report"
	"mars/device/internal/syncer"
	"mars/device/internal/writeback"
	"mars/internal/storage/extent"
	"mars/internal/sys/pagecache"
	"mars/logfile"
)

// assemble creates the parts of the engine, from the disk upwards. A part learns about the mode, and about parts above
// it, only through the functions in its config.
func (e *Engine) assemble(from logfile.Position, dirtyEnd int64, beforeOverwrite disk.Hook) {
	cfg := &e.cfg
	logs := logio.Logs{Chain: cfg.Chain, Mode: cfg.ReaderMode}
	e.logs = logs
	repairedLogs := logs
	repairedLogs.Spare = e.readRepairer.intactRecord
	e.idx = extent.NewIndex(from, cfg.indexLimits())
	e.rep = report.New(cfg.Resource, cfg.Log, cfg.Events, e.ctx.Done())
	e.gracePeriod = report.NewGracePeriod(e.ctx)
	e.ownReader = logio.Reader{Index: e.idx, Logs: repairedLogs, Base: cfg.Disk.ForClients()}
	e.reader = logio.Reader{Index: e.idx, Logs: repairedLogs, Base: repairedDisk{e.ownReader.Base, &e.readRepairer}}
	e.syncReader = logio.Reader{Index: e.idx, Logs: repairedLogs, Base: cfg.Disk}
	e.warmBytes = min(cmp.Or(pagecache.Window(cfg.PageCache), maxWarmBytes), maxWarmBytes)
	e.diskWriter = disk.NewWriter(disk.WriterConfig{
		Disk: cfg.Disk, Regions: cfg.Changes, Fingerprint: cfg.Fingerprint, BeforeOverwrite: beforeOverwrite,
		Size:     e.Size,
		Unlogged: func() bool { return e.inMode(Draining, Bypassing) },
		Dirty:    func() bool { return e.wb.HasDirtyZone() },
		Wake:     func() { e.wb.Wake() },
	})
	e.diskWriter.TrackEmpty(cfg.Empty, from, dirtyEnd, e.rep.Log)
	e.wb = writeback.New(e.ctx, writeback.Config{
		Report: e.rep, Index: e.idx, Logs: repairedLogs, Disk: cfg.Disk, Writer: e.diskWriter, Checkpointer: cfg.Positions, Lineage: cfg.Lineage,
		Repaired: repairedDisk{cfg.Disk, &e.readRepairer},
		Age:      cfg.WritebackAge, Jobs: cfg.WritebackJobs, Window: pagecache.Window(cfg.PageCache), RetryMin: cfg.RetryMin,
		Batch:         cfg.WritebackAge == DefaultEngineConfig().WritebackAge,
		RetryMax:      cfg.RetryMax,
		FreezeTimeout: cfg.HoldTimeout, FullTimeout: cfg.DiskErrorTimeout, FailureTimeout: cfg.failureTimeout(),
		LogFailed: func(w *logfile.Writer, err error) error { return e.logging.Fail(w, err) },
		LogFull:   func() bool { full, _ := e.logging.Failure(); return full },
		Primary:   func() bool { return !e.inMode(Idle, Replaying) },
		Yield:     func(ctx context.Context) { e.logging.YieldToClientSync(ctx) },
		Fetch:     e.readRepairer.fetch,
		Snapshots: follower{e},
	}, from, dirtyEnd)
	e.replay = replay.New(e.ctx, replay.Config{
		Report: e.rep, Index: e.idx, Logs: repairedLogs, Writeback: e.wb, Writer: e.diskWriter, Lineage: cfg.Lineage,
		Host: cfg.Host, Now: cfg.Now, RecordAge: cfg.RecordAge, IndexLimit: cfg.IndexLimit, RepairInterval: cfg.RepairInterval,
		Size:       e.Size,
		Layout:     e.Layout,
		Allowed:    func() bool { return e.inMode(Idle, Replaying) },
		Recovering: func() bool { return e.inMode(Recovering) },
	})
	e.syncer = &syncer.Syncer{Config: syncer.Config{
		Report: e.rep, Disk: cfg.Disk, Writer: e.diskWriter, Budget: cfg.Transfers, Replayed: e.replay.End, RetryMin: cfg.RetryMin,
		Chunk: cfg.FullSync.Chunk, Fine: cfg.FullSync.Fine, Window: cfg.FullSync.Window, Step: cfg.FullSync.Step,
		Index: e.idx,
		Local: syncer.Content{
			ReadAt: func(p []byte, off int64) error { return e.syncReader.ReadAt(e.ctx, p, off) },
			Extent: func(off, end int64) (int64, bool) {
				return syncer.ShownExtent(e.idx, e.disk, off, end)
			},
		},
	}}
	e.confirm = logging.NewConfirmWaiter(e.rep, e.idx, cfg.Host)
	e.logging = logging.NewLog(e.ctx, logging.Config{
		Report: e.rep, Index: e.idx, Limits: cfg.indexLimits(), Logs: logs, Writeback: e.wb, Disk: cfg.Disk, Writer: e.diskWriter,
		Confirm: e.confirm, Lineage: cfg.Lineage,
		Host: cfg.Host, Now: cfg.Now, MaxRecord: cfg.MaxRecord, LogFill: cfg.LogFill, ZeroesAsWrites: cfg.ZeroesAsWrites,
		SyncAlways: cfg.Durability == DurabilityAlways, SyncNever: cfg.Durability == DurabilityNone, SyncInterval: cfg.SyncInterval,
		RotateTimeout: cfg.RotateTimeout, DirectTimeout: cfg.BypassTimeout, FullFails: cfg.FullFails, Granule: cfg.FullSync.Fine,
		Timeout:    e.gracePeriod,
		Size:       e.Size,
		CheckRange: e.checkRange,
		Draining:   func() bool { return e.inMode(Draining) },
		Started:    func() { e.setMode(Logging) },
		Failed:     e.setLogFailed,
	})
	e.bypass = logging.NewBypass(e.logging)
	e.writes = logging.NewRouter(e.logging, e.bypass)
	e.prepareForFailure(logs)
}

// prepareForFailure creates the parts that notice a failure of the disk, and that read without it.
func (e *Engine) prepareForFailure(logs logio.Logs) {
	cfg := &e.cfg
	if cfg.Replicas != nil {
		e.readRepair = readrepair.New(e.ctx, readrepair.Config{
			Report: e.rep, Index: e.idx, Logs: logs, Disk: cfg.Disk, Lineage: cfg.Lineage, Replicas: cfg.Replicas,
			IndexLimit: cfg.IndexLimit, DiskDeadline: cfg.DiskDeadline, Unlogged: e.bypass.On, ReadOwn: e.readOwn, Rewrite: e.Rewrite,
			Layout:     e.Layout,
			Writer:     e.diskWriter,
			Read:       e.readRepaired,
			Unreadable: func() bool { return e.prober.failed.Load() && e.disk.Hang() == nil },
		})
	}
	e.prober = prober{e: e, suspect: make(chan struct{}, 1)}
	cfg.Disk.Watch(cfg.DiskDeadline, e.prober.hangChanged)
	if cfg.Disk.Hang() != nil {
		e.prober.hangChanged()
	}
	e.readRepairer.reader.Store(e.readRepair)
}
