package worker

import (
	"cmp"
	"errors"
	"io/fs"
	"syscall"
	"time"

	"mars/cluster/model/message"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/logfile"
	"mars/symlinktree"
)

// show writes this node's link of a row if its value has changed. A failure is logged, and the next round tries again.
func show[T any](w *Worker, row schema.Row2[symlinktree.Resource, string, T], v T) {
	w.Put(row.Of(w.Res, w.Node).To(v))
}

// publishUnconfirmed writes the links that the merger also sets when it finds that the disk is not the replica. It
// clears only values that s has, because the merger may have set new values since the round has read its facts.
func (w *Worker) publishUnconfirmed(s *symlinktree.Snapshot, unconfirmed bool) {
	link := schema.Unconfirmed.Of(w.Res, w.Node)
	if unconfirmed || (link.Exists(s) && !link.Is(s, false)) {
		show(w, schema.Unconfirmed, unconfirmed)
	}
	if _, restored := schema.RestoredAt.Of(w.Res, w.Node).Lookup(s); restored && !unconfirmed {
		show(w, schema.RestoredAt, logfile.Position{})
	}
}

// publish writes the status links that have changed. A node that is no member any more deletes them.
func (w *Worker) publish(s *symlinktree.Snapshot, f plan.Facts, msgs message.Set) {
	r, node := w.Res, w.Node
	if !schema.Disk.Of(r, node).Exists(s) {
		if w.Remote.IsDisklessClient() {
			w.clients.Report(w.Devices.Exported())
			w.Devices.Report(msgs)
		} else {
			w.Devices.Hide()
		}
		w.cleanUp(&f)
		return
	}
	eng := w.Engine()
	var st device.Status
	if eng != nil {
		st = eng.Status()
	}
	exported := w.roleHasDevice(s, f)
	w.publishStanding(s, f)
	show(w, schema.LogRecovered, w.own.EndKnown(s) || w.own.AllPublished(s, f))
	show(w, schema.IsAttached, eng != nil || w.preResync.UsesDisk())
	w.publishActivity(s, f, st, exported)
	w.publishDevice(s, msgs, st, exported)
	w.publishDiskClosed(s)
	if exported && eng != nil && w.Devices.Exported() {
		w.publishExport(eng, st)
	}
	w.publishSlowRequest()
	w.publishDamage(s, f, st)
	w.publishDiskState(msgs, st)
	w.syncMode.Publish(s, msgs, st)
	if w.step.name == "" && f.Mode != plan.ModeDetached && !w.shared.Merger.Unconfirmed(w.Links(), r) {
		w.versions.PublishProgress(f, st, w.own.EndsPublished()) // a transition publishes its links itself, in its own order
	}
	w.versions.PublishFetched(f)
	w.publishBatching(s)
	w.publishRates(st)
	w.disk.ReportFault(s, msgs, st)
	w.Freezer.Report(msgs)
	w.switcher.ReportRemovedLog(s, msgs)
	if w.logs.SourceDamage(f) != nil {
		for _, key := range []string{plan.ReasonReplayStop, plan.ReasonRefetch} {
			msgs[key] = cmp.Or(msgs[key], w.messages().Current(key).Message)
		}
	}
	w.publishMessages(msgs, st)
}

// publishDiskClosed confirms a switch attach that is off in s, once the disk is closed. It waits for the end of any
// transition, because one that began under an earlier switch can still open the disk.
func (w *Worker) publishDiskClosed(s *symlinktree.Snapshot) {
	attach := schema.Attach.Of(w.Res, w.Node).Read(s)
	isMember := schema.Disk.Of(w.Res, w.Node).Exists(s)
	isOff := !attach.V && attach.Stamp > 0
	if isMember && isOff && w.step.name == "" && w.openDisk == nil {
		show(w, schema.DiskClosed, attach.Stamp)
	}
}

// roleHasDevice reports whether the links of the member have to show a device. The device of a remote attachment counts
// only while this node is primary, restarts as primary, or is being demoted.
func (w *Worker) roleHasDevice(s *symlinktree.Snapshot, f plan.Facts) bool {
	if !w.Devices.Exists() {
		return false
	}
	if f.Mode == plan.ModeLogging || !schema.Opened.Of(w.Res, w.Node).Exists(w.Tree) {
		return true
	}
	shouldServe := schema.Primary.Of(w.Res).Is(s, w.Node) && schema.Attach.Of(w.Res, w.Node).Get(s)
	restarts := shouldServe && schema.DeviceOn.Of(w.Res, w.Node).Get(s) && f.Holdoff == ""
	return (restarts && !w.Remote.IsStale()) || w.step.name == plan.Demote{}.String()
}

// publishStanding publishes whether the replica is unconfirmed or protected.
func (w *Worker) publishStanding(s *symlinktree.Snapshot, f plan.Facts) {
	w.publishUnconfirmed(s, f.Unconfirmed)
	if f.Protected || schema.Protected.Of(w.Res, w.Node).Exists(s) {
		show(w, schema.Protected, f.Protected)
	}
	if p := schema.Primary.Of(w.Res).Get(s); f.Unconfirmed && p != "" && p != w.Node {
		show(w, schema.SyncStatus, 0) // releases that do not know the link above understand this
	}
}

// publishActivity publishes the role, and which of replay, fetch and sync run.
func (w *Worker) publishActivity(s *symlinktree.Snapshot, f plan.Facts, st device.Status, exported bool) {
	show(w, schema.IsPrimary, exported || f.Mode == plan.ModeLogging || w.step.becomingPrimary)
	// a pause has begun only when the disk is at a log position
	show(w, schema.IsReplaying, f.Replaying() || w.step.name == plan.Replay{On: false}.String())
	show(w, schema.ReplayPaused, w.replayPausedStamp(s, f, st))
	show(w, schema.IsCopying, w.Fetcher.Works())
	show(w, schema.IsSyncing, w.Syncer.Running())
	w.publishEmergency(f, st)
	if order, ok := s.Entry(schema.Primary.Of(w.Res).Path); ok && !w.step.becomingPrimary {
		// after is-primary: a node that sees this link also sees what an older designation has led to
		show(w, schema.KnownOrder, order.Stamp)
	}
}

// publishDevice publishes the clients, the paths and the volumes, and then that the device is there.
func (w *Worker) publishDevice(s *symlinktree.Snapshot, msgs message.Set, st device.Status, exported bool) {
	ready := !w.Devices.Incomplete() && !w.Devices.Attaching() // read first, so that Report publishes all paths
	if !w.Devices.Exists() && !st.Current.IsZero() {
		w.clients.NoteLog(s, st.Current)
	}
	w.clients.Report(w.Devices.Exported())
	w.Devices.Report(msgs)
	w.resizer.PublishVolumes(s, msgs)
	show(w, schema.DeviceOn, exported && (ready || schema.DeviceOn.Of(w.Res, w.Node).Get(s))) // a new volume does not switch it off
}

// publishExport publishes the size and the requests of a device that the engine serves.
func (w *Worker) publishExport(eng *device.Engine, st device.Status) {
	inFlight := w.Devices.InFlight()
	show(w, schema.DeviceSize, eng.Layout().SizeOf(volume.First))
	if inFlight == 0 || w.Devices.OldestRequest() > 0 || time.Since(w.rates.at) >= time.Second {
		show(w, schema.InFlight, int64(inFlight)) // each change of the link costs all members a round
	}
	show(w, schema.LogError, int64(errno(st.LogErr)))
}

// publishDamage publishes what is wrong with the logs or the content of the disk.
func (w *Worker) publishDamage(s *symlinktree.Snapshot, f plan.Facts, st device.Status) {
	show(w, schema.ReplayCode, replayCode(w.replayStopErr(st, f), f))
	show(w, schema.LogDamage, damageLink(f.Damage))
	if o := f.OtherDisk; o != nil {
		show(w, schema.DiskDiffers, schema.Difference{Differ: o.Differ, Places: o.Places, At: o.At})
	} else if schema.DiskDiffers.Of(w.Res, w.Node).Exists(s) {
		show(w, schema.DiskDiffers, schema.Difference{})
	}
}

// publishEmergency keeps has-emergency set until writes are logged again, because the views and most commands read
// only that link. It is set whenever is-emergency is.
func (w *Worker) publishEmergency(f plan.Facts, st device.Status) {
	unlogged := st.Mode == device.Bypassing || st.Mode == device.Draining
	if f.Space.Emergency || w.step.bypassing || unlogged {
		show(w, schema.HasEmergency, true)
		show(w, schema.IsEmergency, unlogged)
		return
	}
	show(w, schema.IsEmergency, false)
	show(w, schema.HasEmergency, false)
}

// slowRequest is the age at which a request without an answer is published.
const slowRequest = 2 * time.Second

// publishSlowRequest publishes since when the oldest request of the device has had no answer. The link exists only
// while a request takes long.
func (w *Worker) publishSlowRequest() {
	link := schema.SlowRequest.Of(w.Res, w.Node)
	known, shown := link.Lookup(w.Links())
	age := w.Devices.OldestRequest()
	since := time.Now().Add(-age)
	switch {
	case age >= slowRequest && (!shown || since.Sub(known.Time()).Abs() > slowRequest):
		w.Put(link.To(symlinktree.Stamp(since.UnixNano())))
	case age < slowRequest && shown:
		w.Delete(link.Path)
	}
}

// replayPausedStamp returns the stamp of the switch that has paused replay, if the disk is exactly at a log position
// and stays there; else 0.
func (w *Worker) replayPausedStamp(s *symlinktree.Snapshot, f plan.Facts, st device.Status) symlinktree.Stamp {
	allowed := schema.AllowReplay.Of(w.Res, w.Node).Read(s)
	exact := st.DirtyEnd == st.Applied.Offset && st.Applied == st.IngestEnd
	idle := w.step.name == "" && f.Mode == plan.ModeIdle && !f.Pausing && st.Mode == device.Idle
	if allowed.V || !idle || !exact {
		return 0
	}
	return allowed.Stamp
}

// replayStopErr returns why replay or recovery has stopped; nil if it has not.
func (w *Worker) replayStopErr(st device.Status, f plan.Facts) error {
	switch {
	case w.own.Damage() != nil:
		return errors.Join(w.own.DamageErr(), syscall.EBADMSG)
	case st.ReplayErr != nil:
		return st.ReplayErr
	case w.refusedLog(st) != nil:
		return w.refusedLog(st)
	case w.waitsForMissingLog(f):
		return fs.ErrNotExist
	}
	return w.logs.SourceDamage(f)
}

// waitsForMissingLog reports whether replay needs the rest of a log that the primary has deleted, and that no other
// member has sent.
func (w *Worker) waitsForMissingLog(f plan.Facts) bool {
	missing := w.Fetcher.Missing()
	if missing.Log.IsZero() {
		return false
	}
	own, here := f.FindLog(missing.Log)
	if own.Size > missing.Offset {
		return false // more of it has arrived
	}
	if here && w.versions.EndsBy(missing) {
		return false // this node has asked for more before it knew the end
	}
	replayedAll := f.Ingested == f.SizeOf(f.Current)
	return replayedAll && (f.Current == missing.Log || w.versions.ComesNext(f.Current, missing.Log))
}
