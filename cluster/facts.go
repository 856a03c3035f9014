package cluster

import (
	"errors"

	"mars/cluster/internal/model/failover"
	"mars/cluster/internal/planning"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// facts returns what plan.Decide has to know about this node beside the links. The parts add their facts to it.
func (w *worker) facts(s *symlinktree.Snapshot) plan.Facts {
	n, members := w.n, symlinktree.Members(s, w.Res)
	f := plan.Facts{
		Node: w.Node, Busy: w.step.name, Holdoff: w.step.backoff.Reason(), ResizeFailed: w.resizer.Retry.Reason(), Closing: w.Closing.Load(),
		Recovered: w.own.recovered.Load(), Damage: w.own.damage, GivenUp: w.own.maxDiscardedSeq, OtherDisk: w.disk.other,
		Alive: n.peers.Alive(), Heard: n.peers.FirstContactDone(members), Unconfirmed: n.merger.Unconfirmed(s, w.Res),
		Restored: n.merger.RestoredTo(w.Res),
		OtherLog: w.fetch.OtherLog(s), RotateSize: n.rotateSize.Load(), Space: n.space.State(string(w.Res), w.emergencyLimit()),
	}
	planning.PartsOf(&f).Step = planning.StepFacts{Promotes: w.step.becomingPrimary, Bypasses: w.step.bypassing, Failed: w.step.failed}
	f.SyncQueued = !w.syncTurn(s, f.Alive)
	f.Protected = w.snapshots.Protected()
	if f.Protected {
		f.PastLacksRoom = w.snapshots.LacksRoom()
	}
	chain, eng := w.Storage()
	w.logs.addFacts(&f, chain)
	w.device.Facts(&f)
	if eng == nil {
		return f
	}
	rewinds := w.pitr.WantsClosed()
	st := eng.Status()
	f.Withheld = rewinds || st.RewindMark || w.pitr.Unfinished() // in the order in which its barrier reaches a rollback, the index and the snapshot store
	w.engineFacts(&f, chain, st)
	addDiskFailure(&f, st)
	w.logs.staleFacts(&f, st, w.versions.lineage)
	f.Unheard = n.peers.PendingMember(members, f.Current.Host)
	f.Refused = n.peers.RefusedMember(members)
	if schema.Primary.Of(w.Res).Get(s) == f.Node && f.Mode != plan.ModeLogging {
		asked := f.Alive
		if _, ok := failover.Accepted(s, w.Res, f.Node, f.Current); ok {
			silence := min(n.cfg.AliveWindow, failoverBeats*n.cfg.Heartbeat)
			asked = n.peers.HeardWithin(silence)
			if n.peers.OutOfContact(f.Current.Host, silence) { // the rest of its changes may never arrive
				f.Unheard = n.peers.PendingMember(members, "")
			}
		}
		recent, settled := w.designationAge(s)
		planning.PartsOf(&f).RecentDesignation = recent
		f.Awaited = n.peers.Awaited(asked, settled)
		f.TailCutAt = w.logs.tailCutAt
	}
	return f
}

// engineFacts adds the state of the engine and its log.
func (w *worker) engineFacts(f *plan.Facts, chain *logfile.Chain, st device.Status) {
	f.Current = st.Current
	f.Size = st.Size
	w.resizer.Facts(f, st.Growth)
	f.Tainted = st.Current == w.own.diskAheadOf || w.disk.adopted.Load()
	if st.IngestEnd.Log == st.Current {
		f.Ingested = st.IngestEnd.Offset
	}
	f.Dirty = st.LogBacklog > 0
	f.LogSize = st.LogEnd
	f.LogState = w.logs.state(chain, st)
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
		f.Refetches = w.fetch.Tries(st.Current, f.Ingested)
	case st.ReplayErr == nil && st.TornAt > 0:
		f.TornAt = st.TornAt
		f.Refetches = w.fetch.Tries(st.Current, f.Ingested)
	case errors.As(st.ReplayErr, &corrupt):
		f.Damaged, f.DamagedAt = corrupt.Reason, corrupt.Offset
		f.Refetches = w.fetch.Tries(st.Current, corrupt.Offset)
	case st.ReplayErr != nil:
		f.Damaged, f.DamagedAt = st.ReplayErr.Error(), -1
		f.Refetches = plan.MaxRefetches // fetching the log again does not help
	}
}

// failoverBeats is the number of missed heartbeats after which a failover does not wait for a member. marsadm failover
// has waited as long.
const failoverBeats = 10

// refusedLog returns why the engine refuses the log that it has to replay; nil if it does not.
func (w *worker) refusedLog(st device.Status) (refused *lineage.RefusedError) {
	err := st.ReplayErr
	if err == nil && w.own.damage == nil && (w.step.backoff.Reason() != "" || w.step.retrying()) {
		err = w.step.err
	}
	errors.As(err, &refused)
	return refused
}
