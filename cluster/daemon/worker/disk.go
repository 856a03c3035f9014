package worker

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"golang.org/x/sys/unix"

	"mars/cluster/daemon/attach"
	"mars/cluster/daemon/replica"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/model/membership"
	"mars/cluster/plan"
	"mars/device"
	"mars/device/kernel"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// minIndex is the smallest size of the extent index with which a resource works, in extents.
const minIndex = 1024

// attach opens disk and engine at the position of the replay link. It opens the logs again, because an administrator
// may have changed them while the resource was detached.
func (w *Worker) attach(ctx context.Context) (func(), error) {
	if err := w.resizer.UndoUnfinishedOrder(); err != nil {
		return nil, err
	}
	s := w.Links()
	in := plan.ReadMemberState(s, w.Res, w.Node)
	if err := w.finishBeginning(s); err != nil || !in.Member {
		return nil, err
	}
	w.Freezer.EndStale()
	disk, err := w.OpenDisk(in.Disk)
	if err != nil {
		return nil, errors.Join(err, w.own.PublishClosedEnd(ctx))
	}
	if w.DiscardZeroes(in.Disk) {
		disk.TrustDiscard()
	}
	show(w, schema.DiskSize, disk.Size())
	w.publishSocketPath()
	layout := volume.Plain(in.Size)
	var problems map[string]string
	if diskstate.HasVolumes(s, w.Res, w.Node) {
		layout = diskstate.Layout(s, w.Res, w.Node)
		if problems, err = attach.OpenVolumes(w.Replica, s, disk, layout); err != nil {
			return nil, errors.Join(err, disk.Close(), w.own.PublishClosedEnd(ctx))
		}
	}
	chain, err := w.logs.NewChain()
	if err != nil {
		return nil, errors.Join(err, disk.Close())
	}
	if err := errors.Join(chain.CutFill(w.Node), w.Fetcher.DropOtherLog(s, in, chain)); err != nil {
		return nil, errors.Join(err, chain.Close(), disk.Close())
	}
	if member.Read(s, w.Res, w.Node).Invalidated() {
		w.logs.KeepDiscardedEnds(ctx, chain, history.BranchOf(s, w.Res, in.DiskPosition().Log))
	}
	w.preResync.Vouch(in, disk)
	changed := w.disk.ChangedBeforeSync(in, disk, snapshot.RecoveryWindowOf(w.Snapshots.Store)) // before Check discards the fingerprint
	fingerprint, other, adopted, err := w.disk.Check(s, in, disk)
	if err != nil {
		return func() { w.disk.NoteRefused(other) }, errors.Join(err, chain.Close(), disk.Close(), w.own.PublishClosedEnd(ctx))
	}
	if err := errors.Join(w.Snapshots.EndOtherLayout(s, layout),
		w.Snapshots.EndForeign(ctx, s, in, adopted, changed, w.disk.ContentReplaced(s, in)), w.doubtProof(s, adopted)); err != nil {
		return nil, errors.Join(err, chain.Close(), disk.Close())
	}
	if err := w.disk.TrackBadBlocks(disk); err != nil {
		return nil, errors.Join(err, chain.Close(), disk.Close())
	}
	size := layout.Size()
	if size <= disk.Size() { // otherwise OpenEngine reports the cause
		if err := w.resizer.RecordLayout(layout); err != nil {
			return nil, errors.Join(err, chain.Close(), disk.Close())
		}
	}
	w.resizer.AnnounceGrowth(s, size)
	from := in.DiskPosition()
	end := logfile.Position{Log: from.Log, Offset: in.Pos.End()} // end of the dirty zone
	maxRecord := logfile.MaxPayload
	if w.cfg.KernelLogs {
		maxRecord = 4096
	}
	written := device.OpenChangeTracker(w.FS, w.Path(schema.WrittenFile), size, w.cfg.SyncSizes.Region, end,
		w.disk.WrittenInvalidReason(s, in))
	if adopted {
		written = nil // the disk was changed without it
		if err := errors.Join(w.Remove(w.Path(schema.WrittenFile)), w.Remove(w.Path(schema.HealedFile))); err != nil {
			return nil, errors.Join(err, chain.Close(), disk.Close())
		}
	}
	tracker := w.versions.OpenTracker(s, chain, end)
	eng, err := device.OpenEngine(ctx, device.EngineConfig{
		MaxRecord: maxRecord, ZeroesAsWrites: w.cfg.KernelLogs,
		Resource: string(w.Res), Host: w.Node, Disk: disk, Chain: chain, Size: size,
		Positions: checkpointer{w.Replica}, Now: w.cfg.Now, RecordAge: w.ages.recordAge, Log: w.Log,
		Changes:       written,
		Fingerprint:   fingerprint,
		Empty:         w.disk.EmptyMapOwner(s, in, adopted),
		Checksums:     w.checksumFiles(s),
		EditSigns:     w.editSigns,
		Lineage:       tracker,
		Transfers:     w.limits.transfers,
		PageCache:     w.shared.PageCache,
		Snapshots:     w.Snapshots.Store,
		BypassTimeout: w.cfg.BypassTimeout(), FullFails: !w.cfg.Emergency, Throttle: w.cfg.Throttle,
		Durability: w.cfg.Durability, SyncInterval: w.cfg.SyncInterval, WritebackAge: w.cfg.WritebackAge,
		WritebackBytes: w.cfg.writebackBytes(),
		IndexLimit:     max(minIndex, int(w.cfg.IndexMemory/device.ExtentBytes)),
		FullSync:       w.cfg.SyncSizes,
		DiskDeadline:   w.cfg.DiskDeadline,
		Replicas:       w.Replicas,
		AtMark:         w.atBarrier,
		Events:         w.onEngineEvent,
	}, from, end.Offset)
	if err != nil {
		return nil, errors.Join(err, chain.Close(), disk.Close())
	}
	// Until now the disk counts as closed, so marsadm may have switched it off and changed its position meanwhile.
	if w.wasClosedSince(s) {
		eng.Abandon()
		return func() {}, errors.Join(chain.Close(), disk.Close())
	}
	return func() {
		old := w.Chain()
		w.openDisk = disk
		w.versions.Lineage = tracker
		w.logs.RecheckDiscarded()
		w.resizer.NoteProblems(problems)
		w.disk.NoteAttached(adopted)
		w.own.Reset()
		w.SetStorage(chain, eng)
		w.Keeper.Attach(eng)
		w.Syncer.VoidMap()
		if old != nil {
			old.Close()
		}
	}, nil
}

// publishSocketPath publishes the path of the socket, which exists while this node is primary.
func (w *Worker) publishSocketPath() {
	if dir, ok := w.shared.Exports.SocketDir(); ok {
		w.Put(schema.Socket.Of(w.Res, w.Node).To(device.SocketPath(dir, string(w.Res))))
	}
}

// BypassTimeout is how long clients wait for the next log after a failed one, or for the start of emergency mode,
// while the disk completes no writes. With block devices it is at least as long as the kernel waits for the next marsd:
// after an I/O error a file system would stop.
func (c Config) BypassTimeout() time.Duration {
	timeout := 2 * c.DiskGracePeriod
	if c.BlockDevices != nil {
		_, dead := c.BlockDevices.Timeouts()
		return max(timeout, dead)
	}
	return timeout
}

// writebackBytes returns how much log a primary under load collects before it writes back: 1/16 of the memory, so that
// it stays in the page cache, but at most 1/16 of the file system of the logs.
func (c *Config) writebackBytes() int64 {
	const least, most = 256 << 20, 1 << 30
	var mem unix.Sysinfo_t
	if err := unix.Sysinfo(&mem); err != nil {
		return least
	}
	_, total, err := c.FS.FreeSpace(c.Root)
	if err != nil {
		return least
	}
	return max(least, min(most, int64(mem.Totalram)*int64(mem.Unit)/16, total/16))
}

func (w *Worker) onEngineEvent(e device.Event) {
	if e.Kind == device.EventCheckpoint {
		w.NoteProgress()
		return
	}
	if e.Err != nil {
		w.Log.Warn("engine", "event", e.Kind.String(), logkey.Pos, e.Position.String(), logkey.Err, e.Err)
	}
	w.Wake()
}

// detach closes device, engine and disk, and publishes that afterwards. The logs stay open for peers.
func (w *Worker) detach(ctx context.Context) (func(), error) {
	eng := w.Engine()
	var err error
	if w.Member() {
		ctx, cancel := context.WithTimeout(ctx, w.DiskGracePeriod)
		err = exceptDiskFailure(eng.SetReplay(ctx, false))
		cancel()
	} else if plan.HasLeft(w.Links(), w.Res, w.Node) {
		w.writeBackLast(ctx, eng)
	}
	w.Remote.WriterLock.Close()
	deviceStays := w.Remote.IsDisklessClient()
	if !deviceStays {
		used, closeErr := w.Devices.Close()
		err = errors.Join(err, closeErr)
		if used {
			return nil, errors.Join(err, fmt.Errorf("detach %s: %w", w.Res, kernel.ErrInUse))
		}
	}
	w.Keeper.Detach()
	err = errors.Join(err, exceptDiskFailure(eng.Close()), exceptDiskFailure(w.openDisk.Close()))
	// A close that fails has closed, too. Writes that the disk lacks are in the log, after the position in the replay
	// link.
	return func() {
		w.SetStorage(w.Chain(), nil)
		w.openDisk, w.versions.Lineage = nil, nil
		if !deviceStays {
			w.Devices.Closed()
		}
	}, err
}

// writeBackLast gives the disk of an ended membership the rest of its writes, for as long as it makes progress. Its logs
// are deleted afterwards.
func (w *Worker) writeBackLast(ctx context.Context, eng *device.Engine) {
	finish := eng.WriteBack
	if eng.Status().Mode == device.Replaying {
		finish = func(ctx context.Context) error { return eng.SetReplay(ctx, false) }
	}
	if err := w.RetryWhileProgress(ctx, eng.Progress, finish); err != nil {
		w.Log.Error("the disk of the ended membership lacks its last writes", logkey.Err, err)
	}
}

// reportLostTail corrects the status links after the disk was truncated. The node names itself as the resync source of
// the lost part, so that the part does not count as growth of the device (plan: tailUnmarked), and the next resync
// compares everything.
func (w *Worker) reportLostTail() {
	eng := w.Engine()
	if eng == nil {
		return
	}
	at := eng.LostFrom()
	if at == math.MaxInt64 || at == w.lostFrom {
		w.lostFrom = at
		return
	}
	w.Syncer.Stop() // it would write its own source into the link
	in := w.MemberState()
	if !in.Member {
		return
	}
	w.Log.Error("the disk was truncated while in use: this replica is not consistent", logkey.Path, in.Disk, "from", at, "size", in.Size)
	if err := w.Snapshots.EndAll(snapshot.ByOtherDisk, "the disk was truncated"); err != nil {
		w.Log.Error("cannot drop the snapshots", logkey.Err, err)
	}
	err := w.Tree.Set(schema.SyncSource.Of(w.Res, w.Node).To(schema.Source{From: w.Node}))
	if err == nil && at < in.Synced {
		err = w.Tree.Set(schema.SyncStatus.Of(w.Res, w.Node).To(at))
	}
	if err != nil {
		w.Log.Error("cannot write link", logkey.Path, schema.SyncStatus.Of(w.Res, w.Node).Path, logkey.Err, err)
		return
	}
	w.lostFrom = at
}

// checkpointer stores the engine's position in the replay link. Dirty has to be durable before the disk is written,
// Checkpoint before a member deletes the logs before it.
type checkpointer struct{ *replica.Replica }

func (j checkpointer) Dirty(log logfile.Name, min, end int64) error {
	return j.Checkpoint(log, min, end)
}

func (j checkpointer) Checkpoint(log logfile.Name, min, end int64) error {
	v := symlinktree.Replay{Seq: log.Seq, Origin: log.Host, Min: min, Len: end - min}
	link := schema.Replay.Of(j.Res, j.Node)
	switch {
	case j.Member():
	case !plan.HasLeft(j.Links(), j.Res, j.Node):
		return fmt.Errorf("%s is no longer a member of %s: its position is not written any more", j.Node, j.Res)
	case !link.Exists(j.Tree) || membership.Begun(j.Tree, j.Res, j.Node):
		return j.Sync() // the last writeback needs no position, if no power cut can bring the membership back
	}
	if link.Get(j.Links()).Seq != log.Seq {
		return j.Tree.SetDurable(link.To(v)) // durable, because members now delete the logs before this one
	}
	if err := j.Tree.Set(link.To(v)); err != nil {
		return err
	}
	return j.Sync()
}

// wasClosedSince reports whether a command, or an invalidation by marsd, may have asked for a closed disk after s.
func (w *Worker) wasClosedSince(s *symlinktree.Snapshot) bool {
	now := w.Links()
	attach := schema.Attach.Of(w.Res, w.Node)
	if attach.Read(now).Stamp != attach.Read(s).Stamp || schema.Resyncing.Of(w.Res, w.Node).Get(now) {
		return true
	}
	start := schema.SkipCheck.Of(w.Res, w.Node) // an invalidation that has ended meanwhile has written it
	return start.Read(now).Stamp != start.Read(s).Stamp
}
