package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mars/cluster/daemon/export"
	"mars/cluster/model/trust"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

func (w *Worker) openExport() {
	if w.Remote.IsDisklessClient() {
		return // the remote attachment does that when it is connected
	}
	if err := w.Devices.Open(); err != nil {
		w.step.backoff.Fail(fmt.Sprintf("export %s: %v", w.Res, err), w.Wake)
		w.Log.Error("cannot export the device", logkey.Err, err)
	}
}

// demote makes this node secondary. The device disappears only when the disk has everything, because another program
// can wait for that and use the disk then. A disk that completes no writes delays it only by Config.DiskGracePeriod: the
// log has them.
func (w *Worker) demote(ctx context.Context) (apply func(), err error) {
	eng := w.Engine()
	w.Remote.WriterLock.Close()
	writebackErr := w.RetryWhileProgress(ctx, eng.Progress, eng.WriteBack)
	if writebackErr != nil {
		w.Log.Warn("removing the device although the disk does not have everything yet", logkey.Err, writebackErr)
	}
	if w.Devices.Exported() && !w.Remote.IsDisklessClient() {
		used, err := w.closeDevice(eng)
		if used && w.Closing.Load() {
			return w.detachKeepingDevice(ctx) // it is open without a known user, like a file system after umount -l
		}
		if err != nil || used {
			return nil, err // it was opened meanwhile
		}
		apply = w.Devices.Closed
	}
	err = w.RetryWhileProgress(ctx, eng.Progress, eng.StopLogging)
	if eng.Status().Mode == device.Idle {
		err = exceptDiskFailure(err)
	}
	if err != nil && writebackErr == nil {
		return apply, err
	} else if err == nil {
		w.clients.Flushed()
	}
	return apply, errors.Join(w.versions.PublishLength(eng.Status().Current), w.Sync())
}

// closeDevice closes the device, which waits for the answers to its requests. A FLUSH in synchronous mode can wait for
// members without a limit, so it fails if marsd is stopping.
func (w *Worker) closeDevice(eng *device.Engine) (used bool, err error) {
	if w.Closing.Load() {
		defer time.AfterFunc(export.LeaveTimeout, func() { eng.AbandonConfirm(); w.Fencing.Abandon() }).Stop()
	}
	return w.Devices.Close()
}

// detachKeepingDevice ends this marsd's part of a primary whose device stays; its users wait until the next marsd
// serves it. The disk is written back while they are still served. After that only the log is made durable, for the
// peers. The next marsd finds everything in the log, as after a crash.
func (w *Worker) detachKeepingDevice(ctx context.Context) (apply func(), err error) {
	chain, eng := w.Storage()
	w.Keeper.Detach()
	patient, cancel := context.WithTimeout(ctx, w.DiskGracePeriod)
	if err := eng.WriteBack(patient); err != nil {
		w.Log.Warn("not everything is on the disk, the rest is in the log", logkey.Err, err)
	}
	cancel()
	failedFlushes := w.openDisk.Epoch()
	w.Devices.Leave(ctx)
	w.Remote.WriterLock.Close()
	patient, cancel = context.WithTimeout(ctx, export.LeaveTimeout)
	defer cancel()
	synced := make(chan error, 1)
	eng.Flush(func(err error) { synced <- err })
	var flushed, failed bool
	select {
	case err = <-synced:
		flushed, failed = err == nil, err != nil
	case <-patient.Done():
	}
	// In a sync mode the flush also waits for members, which may have stopped first.
	if st := eng.Status(); chain != nil && (flushed || (st.Mode == device.Logging && st.LogDurable >= st.LogEnd)) {
		w.clients.Flushed()
		err = errors.Join(w.versions.PublishLength(st.Current), w.Sync())
	}
	if err != nil {
		w.Log.Warn("peers may not know the end of the log yet", logkey.Err, err)
	}
	// In emergency mode no log has the writes, and only one flush reports their loss.
	if eng.Status().Mode == device.Bypassing && (failed || w.openDisk.Epoch() != failedFlushes) {
		w.Log.Error("the disk has lost writes of emergency mode")
		w.shared.Leftovers.NoteFlushFailed(w.Res)
	}
	return w.Devices.HasLeft, nil
}

// redesignate gives the link a stamp just above that of the former designation, so that a newer command of an
// administrator, which may not be here yet, wins.
func (w *Worker) redesignate() error {
	s, link := w.Tree.Snapshot(), schema.Primary.Of(w.Res)
	former := link.Read(s)
	if former.State != schema.Present || (!plan.HasLeft(s, w.Res, former.V) && !trust.IsBackup(s, former.V)) {
		return nil // the link has changed since the decision
	}
	w.Log.Warn("designating the actual primary again", logkey.Because, "the designated one is no member any more",
		logkey.Path, link.Path, logkey.Value, former.V)
	err := w.Tree.SetAt(link.Path, w.Node, former.Stamp+1)
	if errors.Is(err, symlinktree.ErrStale) {
		return nil // a newer designation has just arrived
	}
	return err
}
