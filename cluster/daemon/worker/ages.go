package worker

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/peers"
	"mars/cluster/model/elapsed"
	"mars/cluster/model/history"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// logAges has the ages of the records of a resource.
type logAges struct {
	resource
	peers   *peers.Set
	log     atomic.Pointer[elapsed.Log] // nil: this node has no position in the logs
	saveDue time.Time                   // when the worker is woken to save them
	lagDue  time.Time                   // when it is woken to publish a lag
}

// noteLogEnd notes how far the logs have come, so that records have an age in real time.
func (a *logAges) noteLogEnd(s *symlinktree.Snapshot, f plan.Facts) {
	if !a.Member() {
		a.log.Store(nil)
		return
	}
	h := history.Read(s, a.Res)
	ahead := h.Ahead(a.Node, f.Mode == plan.ModeLogging)
	end, ok := a.knownEnd(h, ahead, f)
	if !ok {
		return
	}
	ages, newest := a.log.Load(), a.peers.NewsGap(end.Log.Host)
	if ages == nil {
		ages, newest = elapsed.OpenLog(elapsed.File{FS: a.FS, Path: a.Path(schema.LogAgesFile), Now: a.cfg.Now}), elapsed.Unknown
	}
	logs := make([]logfile.Name, len(ahead))
	for i, part := range ahead {
		logs[i] = part.Log
	}
	ages.Follow(logs)
	ages.Note(end, newest)
	ages.Forget(oldestPosition(h, symlinktree.Members(s, a.Res)))
	a.log.Store(ages)
	if f.Mode == plan.ModeLogging {
		a.publishLagging(s, h, ages, end)
	}
	switch again, err := ages.Save(); {
	case err != nil:
		a.Log.Debug("cannot write the ages of records", logkey.Err, err) // marsadm then falls back to the stamps of the records
	case again > 0 && !time.Now().Before(a.saveDue):
		a.saveDue = time.Now().Add(again)
		time.AfterFunc(again, a.Wake)
	}
}

// knownEnd returns the end of the last record in the history that this node follows, even if it has not arrived.
func (a *logAges) knownEnd(h *history.History, ahead []history.Part, f plan.Facts) (end logfile.Position, ok bool) {
	for _, part := range slices.Backward(ahead) {
		size := part.End
		if size < 0 {
			size = max(h.Length(part.Log), f.SizeOf(part.Log))
		}
		if size > 0 {
			return logfile.Position{Log: part.Log, Offset: size}, true
		}
	}
	for _, part := range h.Past(a.Node) {
		if part.End > 0 {
			return logfile.Position{Log: part.Log, Offset: part.End}, true
		}
	}
	at, ok := h.Stands(a.Node)
	return logfile.Position{Log: at.Log}, ok
}

// oldestPosition returns the position of the member that is most behind.
func oldestPosition(h *history.History, members []string) (oldest logfile.Position) {
	for _, m := range members {
		at, ok := h.Stands(m)
		if ok && (oldest.Log.IsZero() || cmp.Or(cmp.Compare(at.Log.Seq, oldest.Log.Seq), cmp.Compare(at.Offset, oldest.Offset)) < 0) {
			oldest = at
		}
	}
	return oldest
}

// recordAge returns the age of a record for the replay delay. Its stamp counts only if it fits what this node has
// measured. Otherwise the lowest possible age counts.
func (a *logAges) recordAge(at logfile.Position, stamp time.Time) time.Duration {
	ages := a.log.Load()
	if ages == nil {
		return 0
	}
	least, most, _ := ages.Age(at)
	if now, ok := a.peers.ClockOf(at.Log.Host); ok && least > 0 && now.Sub(stamp) <= most {
		return max(least, now.Sub(stamp))
	}
	return least
}
