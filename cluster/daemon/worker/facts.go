package worker

import (
	"errors"

	"mars/cluster/model/failover"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// facts returns what plan.Decide has to know about this node beside the links. The parts add their facts to it.
func (w *Worker) facts(s *symlinktree.Snapshot) plan.Facts {
	members := symlinktree.Members(s, w.Res)
	f := plan.Facts{
		Node: w.Node, Busy: w.step.name, Holdoff: w.step.backoff.Reason(), ResizeFailed: w.resizer.Retry.Reason(), Closing: w.Closing.Load(),
		Recovered: w.own.Recovered(), Damage: w.own.Damage(), GivenUp: w.own.MaxDiscardedSeq(), OtherDisk: w.disk.Other(),
		Alive: w.shared.Peers.Alive(), Heard: w.heard && w.shared.Peers.FirstContactDone(members), Unconfirmed: w.shared.Merger.Unconfirmed(s, w.Res),
		Restored: w.shared.Merger.RestoredTo(w.Res),
		OtherLog: w.Fetcher.OtherLog(s), RotateSize: w.limits.rotateSize.Load(), Space: w.shared.Space.State(string(w.Res), w.emergencyLimit()),
	}
	f.Step = plan.StepFacts{Promotes: w.step.becomingPrimary, Bypasses: w.step.bypassing, Failed: w.step.failed}
	f.OwnLog = w.own.Facts()
	f.UnheardSuccessors = w.startWait.unheard
	f.SyncQueued = !w.syncTurn(s, f.Alive)
	f.Protected = w.Snapshots.Protected()
	if f.Protected {
		f.PastLacksRoom = w.Snapshots.LacksRoom()
	}
	chain, eng := w.Storage()
	w.logs.AddFacts(&f, chain)
	w.Devices.Facts(&f)
	if eng == nil {
		return f
	}
	rewinds := w.PITR.WantsClosed()
	st := eng.Status()
	// These are read in the order in which its barrier reaches a rollback, the index and the snapshot store.
	f.Withheld = rewinds || st.RewindMark || w.PITR.Unfinished()
	w.engineFacts(&f, chain, st)
	addDiskFailure(&f, st)
	w.logs.StaleFacts(&f, st, w.versions.Lineage)
	f.Unheard = w.shared.Peers.PendingMember(members, f.Current.Host)
	f.Refused = w.shared.Peers.RefusedMember(members)
	if schema.Primary.Of(w.Res).Get(s) == f.Node && f.Mode != plan.ModeLogging {
		asked := f.Alive
		if _, ok := failover.Accepted(s, w.Res, f.Node, f.Current); ok {
			silence := min(w.cfg.AliveWindow, failoverBeats*w.cfg.Heartbeat)
			asked = w.shared.Peers.HeardWithin(silence)
			if w.shared.Peers.OutOfContact(f.Current.Host, silence) { // the rest of its changes may never arrive
				f.Unheard = w.shared.Peers.PendingMember(members, "")
			}
		}
		recent, settled := w.designationAge(s)
		f.RecentDesignation = recent
		f.Awaited = w.shared.Peers.Awaited(asked, settled)
		f.TailCutAt = w.logs.TailCutAt()
	}
	return f
}

// engineFacts adds the state of the engine and its log.
func (w *Worker) engineFacts(f *plan.Facts, chain *logfile.Chain, st device.Status) {
	f.Current = st.Current
	f.Size = st.Size
	w.resizer.Facts(f, st.Growth)
	f.Tainted = st.Current == w.own.DiskAheadOf() || w.disk.Adopted()
	if st.IngestEnd.Log == st.Current {
		f.Ingested = st.IngestEnd.Offset
	}
	f.Dirty = st.LogBacklog > 0
	f.LogSize = st.LogEnd
	f.LogState = w.logs.State(chain, st)
	switch st.Mode {
	case device.Replaying:
		f.Mode = plan.ModeReplaying
	case device.Logging, device.LogFailed, device.Draining, device.Bypassing:
		f.Mode = plan.ModeLogging
	case device.Closed:
		f.Mode = plan.ModeDetached
	default:
		f.Mode = plan.ModeIdle
		f.Pausing = w.step.pausing
	}
	if refused := w.refusedLog(st); refused != nil {
		f.RefusedLog = refused.Log
	}
	var torn *logfile.TornError
	var corrupt *logfile.CorruptError
	switch {
	case errors.As(st.ReplayErr, &torn):
		f.TornAt = st.LogEnd
		f.Refetches = w.Fetcher.Tries(st.Current, f.Ingested)
	case st.ReplayErr == nil && st.TornAt > 0:
		f.TornAt = st.TornAt
		f.Refetches = w.Fetcher.Tries(st.Current, f.Ingested)
	case errors.As(st.ReplayErr, &corrupt):
		f.Damaged, f.DamagedAt = corrupt.Reason, corrupt.Offset
		f.Refetches = w.Fetcher.Tries(st.Current, corrupt.Offset)
	case st.ReplayErr != nil:
		f.Damaged, f.DamagedAt = st.ReplayErr.Error(), -1
		f.Refetches = plan.MaxRefetches // fetching the log again does not help
	}
}

// failoverBeats is the number of missed heartbeats after which a failover does not wait for a member. marsadm failover
// has waited as long.
const failoverBeats = 10

// refusedLog returns why the engine refuses the log that it has to replay; nil if it does not.
func (w *Worker) refusedLog(st device.Status) (refused *lineage.RefusedError) {
	err := st.ReplayErr
	if err == nil && w.own.Damage() == nil && (w.step.backoff.Reason() != "" || w.step.retrying()) {
		err = w.step.err
	}
	errors.As(err, &refused)
	return refused
}
