package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mars/cluster/export"
	"mars/cluster/internal/admission/trust"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

func (w *worker) setReplay(ctx context.Context, on bool) error {
	eng := w.Engine()
	if !on {
		return w.retryWhileProgress(ctx, eng.Progress, func(ctx context.Context) error { return eng.SetReplay(ctx, false) })
	}
	if err := eng.Follow(eng.Status().Current); err != nil {
		return err
	}
	return eng.SetReplay(ctx, true)
}

// nextLog continues replay in the following log. This node's version link of the old one is final before any link names
// the new one.
func (w *worker) nextLog(next logfile.Name) error {
	_, eng := w.Storage()
	cur := eng.Status().Current
	if err := w.finishLog(cur); err != nil {
		return err
	}
	if err := eng.NextLog(next); err != nil {
		return err
	}
	chain, _ := w.Storage()
	size, err := chain.Durable(next)
	if err != nil {
		return err
	}
	return w.publishVersion(next, w.fetch.Vouched(next, size))
}

// finishLog publishes the present length of a log as its final one.
func (w *worker) finishLog(log logfile.Name) error {
	chain, _ := w.Storage()
	chain.MarkComplete(log)
	return w.publishLength(log)
}

// skipGap moves the position after a gap, which no replica can cross. Once the gap and the position are durable, a
// restart continues there, too.
func (w *worker) skipGap(ctx context.Context, next logfile.Name) error {
	if err := w.setReplay(ctx, false); err != nil { // no record of the old log is left to be replayed
		return err
	}
	if err := w.clients.BecomePrimary(w.Engine().Status().Current, next); err != nil {
		return err
	}
	if err := w.announceGap(next); err != nil {
		return err
	}
	w.disk.lineage.ExpectGap(next)
	if err := w.Engine().NextLog(next); err != nil {
		return err
	}
	if err := w.setReplay(ctx, false); err != nil {
		return err
	}
	return w.finishAdoption()
}

// startLogging opens a log of this node, and publishes it before the device appears.
func (w *worker) startLogging(next logfile.Name) (apply func(), err error) {
	_, eng := w.Storage()
	st := eng.Status()
	cur := st.Current
	if err := w.clients.BecomePrimary(cur, next); err != nil {
		return nil, err
	}
	// After a log failure only the engine knows how much of the old log became durable. announce then publishes that.
	if cur != next && st.Mode != device.LogFailed {
		chain, _ := w.Storage()
		chain.MarkComplete(cur)
		// The length that replay has read, even if the file is not here any more.
		if err := w.publishVersion(cur, st.IngestEnd.Offset); err != nil {
			return nil, err
		}
	}
	// Delete links after next: a gap may have been announced without any write in it.
	if err := w.deleteVersionsAfter(next); err != nil {
		return nil, err
	}
	if cur == next {
		w.enterEmptyLog(next)
	}
	if err := eng.StartLogging(next); err != nil {
		return nil, err
	}
	if err := w.announce(next); err != nil {
		return nil, err
	}
	return w.setRecovered, nil
}

// rotate continues in the next own log. The engine syncs the old one before it acknowledges a write in the new one. The
// final length of the old log is published first.
func (w *worker) rotate(next logfile.Name) error {
	_, eng := w.Storage()
	cur := eng.Status().Current
	if err := eng.Rotate(next); err != nil {
		return err
	}
	if err := w.publishLength(cur); err != nil {
		return err
	}
	return w.announce(next)
}

// announce publishes the lineage and the version link of a new log of this node. The links are durable, because peers
// build on them.
func (w *worker) announce(log logfile.Name) error {
	if err := w.publishVersion(log, 0); err != nil {
		return err
	}
	if highest := schema.MaxNr.Of(w.Res); highest.Get(w.Tree) < int64(log.Seq) {
		if err := w.Tree.Set(highest.To(int64(log.Seq))); err != nil {
			return err
		}
	}
	return w.Sync()
}

func (w *worker) openExport() {
	if err := w.device.Open(); err != nil {
		w.step.backoff.Fail(fmt.Sprintf("export %s: %v", w.Res, err), w.Wake)
		w.Log.Error("cannot export the device", keyErr, err)
	}
}

// demote ends the primary role. The device disappears only when the disk has everything, because another program can
// wait for that and use the disk then. A disk that completes no writes delays it only by DiskPatience: the log has
// them.
func (w *worker) demote(ctx context.Context) (apply func(), err error) {
	_, eng := w.Storage()
	writebackErr := w.retryWhileProgress(ctx, eng.Progress, eng.WriteBack)
	if writebackErr != nil {
		w.Log.Warn("removing the device although the disk does not have everything yet", keyErr, writebackErr)
	}
	if w.device.Exported() {
		used, err := w.closeDevice(eng)
		if used && w.closing() {
			return w.detachKeepingDevice(ctx) // it is open without a known user, like a file system after umount -l
		}
		if err != nil || used {
			return nil, err // it was opened meanwhile
		}
		apply = w.device.Closed
	}
	if err := w.retryWhileProgress(ctx, eng.Progress, eng.StopLogging); err != nil && writebackErr == nil {
		return apply, err
	}
	return apply, errors.Join(w.publishLength(eng.Status().Current), w.Sync())
}

// closeDevice closes the device, which waits for the answers to its requests. A FLUSH in sync mode can wait for members
// without a limit, so it fails if marsd is stopping.
func (w *worker) closeDevice(eng *device.Engine) (used bool, err error) {
	if w.closing() {
		defer time.AfterFunc(export.LeavePatience, eng.AbandonConfirm).Stop()
	}
	return w.device.Close()
}

// detachKeepingDevice ends this marsd's part of a primary whose device stays; its users wait until the next marsd
// serves it. The disk is written back while they are still served. After that only the log is made durable, for the
// peers. The next marsd finds everything in the log, as after a crash.
func (w *worker) detachKeepingDevice(ctx context.Context) (apply func(), err error) {
	chain, eng := w.Storage()
	w.keeper.Detach()
	patient, cancel := context.WithTimeout(ctx, w.n.cfg.DiskPatience)
	if err := eng.WriteBack(patient); err != nil {
		w.Log.Warn("not everything is on the disk, the rest is in the log", keyErr, err)
	}
	cancel()
	failedFlushes := w.disk.Epoch()
	w.device.Leave(ctx)
	patient, cancel = context.WithTimeout(ctx, export.LeavePatience)
	defer cancel()
	synced := make(chan error, 1)
	eng.Flush(func(err error) { synced <- err })
	var failed bool
	select {
	case err := <-synced:
		if failed = err != nil; !failed && chain != nil {
			err = errors.Join(w.publishLength(eng.Status().Current), w.Sync())
		}
		if err != nil {
			w.Log.Warn("peers may not know the end of the log yet", keyErr, err)
		}
	case <-patient.Done():
	}
	// In emergency mode no log has the writes, and only one flush reports their loss.
	if eng.Status().Mode == device.Bypassing && (failed || w.disk.Epoch() != failedFlushes) {
		w.Log.Error("the disk has lost writes of emergency mode")
		w.n.noteFlushFailed(w.Res)
	}
	return w.device.HasLeft, nil
}

// redesignate gives the link a stamp just above that of the former designation, so that a newer order of an
// administrator, which may not be here yet, wins.
func (w *worker) redesignate() error {
	s, link := w.Tree.Snapshot(), schema.Primary.Of(w.Res)
	former := link.Read(s)
	if former.State != schema.Present || !plan.HasLeft(s, w.Res, former.V) && !trust.IsBackup(s, former.V) {
		return nil // the link has changed since the decision
	}
	w.Log.Warn("the designated primary is no member any more: this node, which is actual primary, is designated again",
		keyPath, link.Path, keyValue, former.V)
	err := w.Tree.SetAt(link.Path, w.Node, former.Stamp+1)
	if errors.Is(err, symlinktree.ErrStale) {
		return nil // a newer designation has just arrived
	}
	return err
}
