package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"

	"golang.org/x/sys/unix"

	"mars/cluster/internal/past/branch"
	"mars/cluster/internal/volumes/growth"
	"mars/cluster/plan"
	"mars/device"
	"mars/device/kernel"
	"mars/internal/format/schema"
	"mars/internal/format/snapshot"
	"mars/internal/format/volume"
	"mars/logfile"
	"mars/symlinktree"
)

// minIndex is the smallest size of the extent index with which a resource works, in extents.
const minIndex = 1024

// attach opens disk and engine at the position of the replay link. It opens the logs again, because an administrator
// may have changed them while the resource was detached.
func (w *worker) attach(ctx context.Context) (func(), error) {
	if err := w.undoUnfinishedOrder(); err != nil {
		return nil, err
	}
	s := w.Links()
	in := plan.ReadIntent(s, w.Res, w.Node)
	w.endStaleHold()
	disk, err := device.OpenDisk(w.FS, in.Disk)
	if err != nil {
		return nil, errors.Join(err, w.publishClosedEnd(ctx))
	}
	if w.n.cfg.discardZeroes(in.Disk) {
		disk.TrustDiscard()
	}
	show(w, schema.DiskSize, disk.Size())
	w.publishSocketPath()
	layout := volume.Plain(in.Size)
	var problems map[string]string
	if growth.HasVolumes(s, w.Res, w.Node) {
		layout = growth.Layout(s, w.Res, w.Node)
		if problems, err = w.openVolumes(s, disk, layout); err != nil {
			return nil, errors.Join(err, disk.Close(), w.publishClosedEnd(ctx))
		}
	}
	chain, err := w.newChain()
	if err != nil {
		return nil, errors.Join(err, disk.Close())
	}
	if err := errors.Join(chain.CutFill(w.Node), w.fetch.DropOtherLog(s, in, chain)); err != nil {
		return nil, errors.Join(err, chain.Close(), disk.Close())
	}
	if schema.SyncStatus.Of(w.Res, w.Node).Is(s, 0) {
		w.keepDiscardedEnds(ctx, chain, branch.Of(s, w.Res, in.DiskPosition().Log))
	}
	changed := w.changedBeforeSync(in, disk) // before checkDisk discards the evidence
	evidence, other, adopted, err := w.checkDisk(s, in, disk)
	if err != nil {
		return func() { w.disk.other = other }, errors.Join(err, chain.Close(), disk.Close(), w.publishClosedEnd(ctx))
	}
	if err := errors.Join(w.endOtherLayout(s, layout), w.endForeignSnapshots(ctx, s, in, adopted, changed),
		w.doubtProof(s, adopted)); err != nil {
		return nil, errors.Join(err, chain.Close(), disk.Close())
	}
	size := layout.Size()
	if size <= disk.Size() { // otherwise OpenEngine reports the cause
		if err := w.recordLayout(layout); err != nil {
			return nil, errors.Join(err, chain.Close(), disk.Close())
		}
	}
	w.announceGrowth(s, size)
	from := in.DiskPosition()
	end := logfile.Position{Log: from.Log, Offset: in.Pos.End()} // end of the dirty zone
	maxRecord := logfile.MaxPayload
	if w.n.cfg.LogFormat == LogKernel {
		maxRecord = 4096
	}
	written := device.OpenRegionTracker(w.FS, w.file(schema.WrittenFile), size, w.n.cfg.SyncSizes.Region, end,
		w.writtenInvalidReason(s, in))
	if adopted {
		written = nil // the disk was changed without it
		if err := w.Remove(w.file(schema.WrittenFile)); err != nil {
			return nil, errors.Join(err, chain.Close(), disk.Close())
		}
	}
	tracker := w.openTracker(s, chain, end)
	eng, err := device.OpenEngine(ctx, device.EngineConfig{
		MaxRecord: maxRecord, ZeroesAsWrites: w.n.cfg.LogFormat == LogKernel,
		Resource: string(w.Res), Host: w.Node, Disk: disk, Chain: chain, Size: size,
		Journal: &journal{w}, Now: w.n.cfg.Now, RecordAge: w.recordAge, Log: w.Log,
		Written:        written,
		Evidence:       evidence,
		Lineage:        tracker,
		PageCache:      w.n.pageCache,
		Snapshots:      w.snapshots,
		DirectPatience: w.n.bypassPatience(), FullFails: !w.n.cfg.Emergency, Throttle: w.n.cfg.Throttle,
		Durability: w.n.cfg.Durability, SyncInterval: w.n.cfg.SyncInterval, WritebackAge: w.n.cfg.WritebackAge,
		WritebackBytes: w.n.writebackBytes(),
		IndexLimit:     max(minIndex, int(w.n.cfg.IndexMemory/device.ExtentBytes)),
		FullSync:       w.n.cfg.SyncSizes,
		AtMark:         w.atMark,
		Events:         w.onEngineEvent,
	}, from, end.Offset)
	if err != nil {
		return nil, errors.Join(err, chain.Close(), disk.Close())
	}
	// Until now the disk counts as closed, so marsadm may have switched it off and changed its position meanwhile.
	if link := schema.Attach.Of(w.Res, w.Node); link.Read(w.Links()).Stamp != link.Read(s).Stamp {
		eng.Abandon()
		return func() {}, errors.Join(chain.Close(), disk.Close())
	}
	return func() {
		old, _ := w.Storage()
		w.disk.Disk, w.disk.other, w.own.endsPublished = disk, nil, false
		w.disk.lineage, w.discarded.none = tracker, false
		w.noteVolumeProblems(problems)
		w.disk.adopted.Store(adopted)
		w.own.recovered.Store(false)
		w.own.damage, w.own.damageErr = nil, nil // after a full sync the damaged logs are not needed
		w.SetStorage(chain, eng)
		w.keeper.Attach(eng)
		w.sync.VoidMap()
		if old != nil {
			old.Close()
		}
	}, nil
}

// newChain opens the logfiles of the resource.
func (w *worker) newChain() (*logfile.Chain, error) {
	chain, err := logfile.OpenChain(w.FS, w.Dir())
	if err == nil {
		chain.LimitCache(w.n.pageCache)
	}
	return chain, err
}

// writebackBytes returns how much log a primary under load collects before it writes back: 1/16 of the memory, so that
// it stays in the page cache, but at most 1/16 of the file system of the logs.
func (n *Node) writebackBytes() int64 {
	const least, most = 256 << 20, 1 << 30
	var mem unix.Sysinfo_t
	if err := unix.Sysinfo(&mem); err != nil {
		return least
	}
	_, total, err := n.cfg.FS.FreeSpace(n.cfg.Root)
	if err != nil {
		return least
	}
	return max(least, min(most, int64(mem.Totalram)*int64(mem.Unit)/16, total/16))
}

// writtenInvalidReason returns why the stored record of written regions does not apply to the disk that is being
// attached; nil if it does.
func (w *worker) writtenInvalidReason(s *symlinktree.Snapshot, in plan.Intent) error {
	if schema.Faked.Of(w.Res, w.Node).Get(s).All {
		return errors.New("fake-sync was used on the disk")
	}
	if !in.Consistent() {
		return errors.New("the disk was copied from another member")
	}
	return nil
}

func (w *worker) onEngineEvent(e device.Event) {
	if e.Err != nil {
		w.Log.Warn("engine", "event", e.Kind.String(), keyPos, e.Position.String(), keyErr, e.Err)
	}
	w.Wake()
}

// detach closes device, engine and disk, and publishes that afterwards. The logs stay open for peers.
func (w *worker) detach(ctx context.Context) (func(), error) {
	eng := w.Engine()
	var err error
	if w.Member() {
		ctx, cancel := context.WithTimeout(ctx, w.n.cfg.DiskPatience)
		err = eng.SetReplay(ctx, false)
		cancel()
	}
	used, xerr := w.device.Close()
	if used {
		return nil, errors.Join(err, fmt.Errorf("detach %s: %w", w.Res, kernel.ErrInUse))
	}
	err = errors.Join(err, xerr)
	w.keeper.Detach()
	if cerr := eng.Close(); cerr != nil {
		err = errors.Join(err, cerr)
	}
	if cerr := w.disk.Close(); cerr != nil {
		err = errors.Join(err, cerr)
	}
	// A close that fails has closed, too. Writes that the disk lacks are in the log, after the position in the replay
	// link.
	return func() {
		chain, _ := w.Storage()
		w.SetStorage(chain, nil)
		w.disk.Disk, w.disk.lineage = nil, nil
		w.device.Closed()
	}, err
}

// retryWhileProgress calls f with DiskPatience as its limit, and again as long as progress has grown in that time. A
// marsd that stops calls it once.
func (w *worker) retryWhileProgress(ctx context.Context, progress func() int64, f func(context.Context) error) error {
	for {
		before := progress()
		patient, cancel := context.WithTimeout(ctx, w.n.cfg.DiskPatience)
		err := f(patient)
		late := patient.Err() != nil
		cancel()
		if err == nil || !late || ctx.Err() != nil || w.closing() || progress() <= before {
			return err
		}
	}
}

// reportLostTail corrects the status links after the disk was truncated. The node names itself as the sync source of
// the lost part, so that the part does not count as growth of the device (plan: tailUnmarked), and the next sync
// compares everything.
func (w *worker) reportLostTail() {
	eng := w.Engine()
	if eng == nil {
		return
	}
	at := eng.LostFrom()
	if at == math.MaxInt64 || at == w.disk.lostFrom {
		w.disk.lostFrom = at
		return
	}
	w.sync.Stop() // it would write its own source into the link
	in := w.Intent()
	if !in.Member {
		return
	}
	w.Log.Error("the disk was truncated while in use: this replica is not consistent", keyPath, in.Disk, "from", at, "size", in.Size)
	if err := w.snapshots.EndAll(snapshot.ByOtherDisk, "the disk was truncated"); err != nil {
		w.Log.Error("cannot end the snapshots", keyErr, err)
	}
	err := w.Tree.Set(schema.SyncSource.Of(w.Res, w.Node).To(schema.Source{From: w.Node}))
	if err == nil && at < in.Synced {
		err = w.Tree.Set(schema.SyncStatus.Of(w.Res, w.Node).To(at))
	}
	if err != nil {
		w.Log.Error("cannot write link", keyPath, schema.SyncStatus.Of(w.Res, w.Node).Path, keyErr, err)
		return
	}
	w.disk.lostFrom = at
}

// journal stores the engine's position in the replay link. Dirty has to be durable before the disk is written,
// Checkpoint before a member deletes the logs before it.
type journal struct{ w *worker }

func (j *journal) Dirty(log logfile.Name, min, end int64) error {
	return j.put(log, min, end)
}

func (j *journal) Checkpoint(log logfile.Name, min, end int64) error {
	return j.put(log, min, end)
}

func (j *journal) put(log logfile.Name, min, end int64) error {
	w := j.w
	t := w.Tree
	if !w.Member() {
		return fmt.Errorf("%s is no longer a member of %s: its position is not written any more", w.Node, w.Res)
	}
	v := symlinktree.Replay{Seq: log.Seq, Origin: log.Host, Min: min, Len: end - min}
	link := schema.Replay.Of(w.Res, w.Node)
	if link.Get(w.Links()).Seq != log.Seq {
		return t.SetDurable(link.To(v)) // durable, because members now delete the logs before this one
	}
	if err := t.Set(link.To(v)); err != nil {
		return err
	}
	return t.SyncDir(w.Res.Dir())
}
