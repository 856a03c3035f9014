package plan

import (
	"slices"

	"mars/cluster/model/history"
	"mars/logfile"
)

// A replica follows one history, that of the designated primary; see package history. It keeps its copies of logs from
// other branches while a member is on them: they may be the only copies of these writes.

// describeReplica returns what package history has to know about this replica. diverged: see copyOrigin.
func (d *decision) describeReplica() (r history.Replica, diverged bool) {
	r = history.Replica{Node: d.Facts.Node, At: logfile.Position{Log: d.Facts.Current, Offset: d.Facts.Ingested}}
	r.Copied, diverged = d.copyOrigin()
	for _, l := range d.Facts.Logs {
		if l.Size > 0 {
			r.Here = append(r.Here, l.Name)
		}
	}
	return r, diverged
}

// indexInPath returns the index of a log in way.Path; -1 if it is not there.
func indexInPath(way *history.Way, log logfile.Name) int {
	return slices.IndexFunc(way.Path, func(p history.Part) bool { return p.Log == log })
}

// finalEnd returns the offset at which the followed history leaves a log; -1 while the log may still grow.
func (d *decision) finalEnd(log logfile.Name) int64 {
	if i := indexInPath(&d.way, log); i >= 0 {
		return d.way.Path[i].End
	}
	return -1
}

// nextState tells whether a log follows the current one.
type nextState int

const (
	nextNone   nextState = iota // none does
	nextFound                   // it continues at the end that this node has
	nextBehind                  // it continues at a later offset than this node has
	nextWait                    // it does, but the version link of this node is not up to date yet
	nextSplit                   // histories part here, or the replica has diverged
)

// next returns the log that follows log. end is how far this node has replayed log.
func (d *decision) next(log logfile.Name, end int64) (logfile.Name, nextState) {
	return d.nextOnWay(&d.way, log, end)
}

func (d *decision) nextOnWay(way *history.Way, log logfile.Name, end int64) (logfile.Name, nextState) {
	i := indexInPath(way, log)
	last := i == len(way.Path)-1
	own, known := d.History.Holds(d.Facts.Node, log)
	switch {
	case i < 0, last && !way.Fork:
		return logfile.Name{}, nextNone
	case way.Path[i].End > end:
		return logfile.Name{}, nextBehind
	case last:
		return logfile.Name{}, nextSplit
	case !known || own != end:
		return way.Path[i+1].Log, nextWait
	}
	return way.Path[i+1].Log, nextFound
}

// replayLimit returns the offset in the current log at which replay has to stop; -1: no limit. left: the followed
// history leaves the log there.
func (d *decision) replayLimit() (end int64, left bool) {
	if d.Facts.Current.IsZero() || d.way.State == history.OwnHead {
		return -1, false
	}
	return d.way.End, d.way.Left
}

// replayEnd returns how much of the current log can be replayed now.
func (d *decision) replayEnd() int64 {
	size := d.Facts.SizeOf(d.Facts.Current)
	if end, _ := d.replayLimit(); end >= 0 {
		return min(size, end)
	}
	return size
}
