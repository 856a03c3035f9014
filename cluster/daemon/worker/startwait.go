package worker

import (
	"slices"
	"time"

	"mars/cluster/model/failover"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// startWait keeps a node that was the designated primary when marsd started from serving old data: another member can
// have been promoted while this node was down. Once the wait has ended, it does not begin again.
type startWait struct {
	successors []string // the members that can have been promoted; nil: the wait has ended, or never applied
	unheard    []string // those of them of which this node has no fresh news
	began      time.Time
}

// beginStartWait begins the wait, unless this node was designated after the start of marsd, or has served the resource
// until a reload.
func (w *Worker) beginStartWait() {
	s := w.Tree.Snapshot()
	designation := schema.Primary.Of(w.Res).Read(s)
	fromEarlierRun := designation.V == w.Node && designation.Stamp < w.shared.started
	if fromEarlierRun && w.cfg.FirstContact > 0 && !w.shared.Leftovers.ServedUntilReload(w.Res) {
		w.startWait = startWait{successors: failover.PossibleSuccessors(s, w.Res, w.Node), began: time.Now()}
	}
}

// updateStartWait finds the members that are still awaited. A round calls it before it reads its links, so that these
// include what the members have told.
func (w *Worker) updateStartWait() {
	if len(w.startWait.successors) == 0 {
		return
	}
	s := w.Tree.Snapshot()
	w.startWait.unheard = w.unheardSuccessors(s)
	limit := w.cfg.StartAloneAfter
	switch {
	case len(w.startWait.unheard) == 0, w.isStartDecided(s):
	case limit > 0 && time.Since(w.startWait.began) >= limit:
		w.Log.Warn("start-alone-after has passed: this node becomes primary, although another member can have been promoted",
			logkey.Peer, w.startWait.unheard)
	default:
		return
	}
	w.startWait = startWait{}
}

// unheardSuccessors returns the members that can have been promoted, and of which this node has no fresh news. Another
// node can tell that a member has left or stopped. That counts only when all first exchanges are complete, because the
// promotion of that member can be in their rest.
func (w *Worker) unheardSuccessors(s *symlinktree.Snapshot) []string {
	possible := w.startWait.successors
	if w.shared.Peers.FirstContactDone(symlinktree.Hosts(s)) {
		possible = failover.PossibleSuccessors(s, w.Res, w.Node)
	}
	return lists.Filter(w.startWait.successors, func(m string) bool {
		return slices.Contains(possible, m) && !w.shared.Peers.HasFreshNews(m)
	})
}

// isStartDecided reports whether another member is designated, or an administrator has let this node go on since the
// start of marsd. A designation that is only withdrawn decides nothing.
func (w *Worker) isStartDecided(s *symlinktree.Snapshot) bool {
	designation := schema.Primary.Of(w.Res).Read(s)
	consent := schema.StartAlone.Of(w.Res, w.Node).Read(s)
	_, forced := failover.Accepted(s, w.Res, w.Node, logfile.Name{})
	forcedAt := max(designation.Stamp, schema.AcceptLoss.Of(w.Res, w.Node).Read(s).Stamp)
	isReplaced := designation.State == schema.Present && designation.V != w.Node
	return isReplaced || (consent.V && consent.Stamp > w.shared.started) || (forced && forcedAt > w.shared.started)
}

// noteRole ends the wait when this node is primary anyway: by a lease, or because its device has stayed in use.
func (w *Worker) noteRole(f *plan.Facts) {
	if f.Mode == plan.ModeLogging {
		w.startWait = startWait{}
	}
}
