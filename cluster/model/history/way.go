package history

import (
	"math"

	"mars/logfile"
	"mars/symlinktree"
)

// State tells whether a replica can continue.
type State int

const (
	NoHead  State = iota // there is no head: the replica continues only while all histories agree
	Follow               // the replica follows the head
	Stop                 // the replica is before a gap, or diverged: see Way.Relation
	Wait                 // a version link is missing: see Way.Relation
	OwnHead              // the replica itself is the head
)

func (s State) String() string {
	return [...]string{"no head", "follow", "stop", "wait", "own head"}[s]
}

// Replica describes the replica of a node.
type Replica struct {
	Node string
	At   logfile.Position // replayed up to here
	// Copied is a position in the history of the disk from which this one was copied. Histories that forked off before
	// it are ignored. Zero: not a copy.
	Copied logfile.Position
	Here   []logfile.Name // logs of which the node has data
}

// Way describes which logs a replica replays next, and how far.
type Way struct {
	State State
	Head  string // the member whose history replicas follow
	// End is the offset in the current log at which replay has to stop; -1: no limit, because the head writes this log.
	End int64
	// Next is the log that follows at End; zero if unknown.
	Next logfile.Name
	// Left is true if the followed history leaves the current log at End. Otherwise End is the present end of the head,
	// or a fork.
	Left bool
	// Tip is the end of the history of the head. Its offset is math.MaxInt64 while the head writes that log.
	Tip logfile.Position
	// Path lists the logs from the current one on, oldest first, each with the offset at which the history leaves it,
	// up to the end, a gap or a fork. If the replica does not follow a head, Path is what all histories have in common:
	// these logs are worth fetching.
	Path []Part
	// Fork is true if histories part at the end of Path, or have parted from that of the replica.
	Fork bool
	// Relation relates the replica to the head if it does not follow it, or to the host whose history has parted.
	Relation Relation
}

// leader returns the member whose history the replicas follow, and whether it is designated.
func (h *History) leader() (host string, designated bool) {
	if h.primary != "" {
		return h.primary, true
	}
	return h.lastPrimary, false
}

// head returns the leader and the end of its history. It is false if the leader has no position, or if it is not
// designated and another member was primary after it.
func (h *History) head() (host string, tip section, ok bool) {
	host, designated := h.leader()
	tip, ok = h.tip(host)
	return host, tip, ok && (designated || tip.log.Host == host)
}

// GapBehind returns a host whose history has a gap after the position of the given host; empty if there is none. If
// there is a head, only the history of the head counts for the others.
func (h *History) GapBehind(host string) string {
	others := h.Hosts()
	if head, _, ok := h.head(); ok && head != host {
		others = []string{head}
	}
	for _, other := range others {
		if h.Relate(host, other).Kind == BeforeGap {
			return other
		}
	}
	return ""
}

// Way returns how a replica gets to the head.
func (h *History) Way(r Replica) Way {
	r.At.Log = h.uniqueName(r.Node, r.At.Log)
	host, tip, ok := h.head()
	w := Way{Head: host, End: -1}
	switch {
	case host == r.Node:
		w.State = OwnHead
		h.sharedWay(r, &w)
		return w
	case !ok:
		w.State = NoHead
		h.sharedWay(r, &w)
		return w
	}
	w.Tip = logfile.Position{Log: tip.log, Offset: tip.end}
	if tip.log.Host == host {
		w.Tip.Offset = math.MaxInt64
	}
	if h.toHead(r.At, tip, &w) {
		return w
	}
	rel := h.relate(h.traceBack(r.Node, h.sectionAt(r.Node, r.At)), h.ancestry(host))
	h.sharedWay(r, &w)
	w.End = r.At.Offset
	w.Next = logfile.Name{}
	w.Left = false
	w.Fork = false
	w.Relation = rel
	switch rel.Kind {
	case Equal, Ahead: // the head itself is not further
		w.State, w.Path = Follow, w.Path[:1]
	case Unknown:
		w.State = Wait
	default:
		w.State = Stop
	}
	return w
}

// toHead fills in w for a position in the history of the head, which ends in tip. It is false if the position is not in
// that history.
func (h *History) toHead(at logfile.Position, tip section, w *Way) bool {
	path := h.ancestry(w.Head)
	switch i := path.find(at.Log); {
	case i > 0 && at.Offset <= path.sections[i].end:
		s, next := path.sections[i], path.sections[i-1]
		w.State = Follow
		w.End = s.end
		w.Left = !s.atLeast
		w.Path = path.pathFrom(i)
		switch {
		case next.afterGap && at.Offset == s.end:
			w.State, w.Relation.Kind = Stop, BeforeGap
		case w.Left && !next.afterGap:
			w.Next = next.log
		}
	case i == 0 && tip.log.Host == w.Head:
		w.State, w.Path = Follow, path.pathFrom(0)
	case i == 0 && at.Offset <= tip.end:
		w.State = Follow
		w.End = tip.end
		w.Path = path.pathFrom(0)
	default:
		return false
	}
	return true
}

// pathFrom lists the logs from section i on, up to the next gap. End is -1 where it is not known yet.
func (l ancestry) pathFrom(i int) (list []Part) {
	for ; i >= 0; i-- {
		s := l.sections[i]
		if i == 0 || s.atLeast {
			return append(list, Part{s.log, -1})
		}
		list = append(list, Part{s.log, s.end})
		if l.sections[i-1].afterGap {
			break
		}
	}
	return list
}

// sectionAt returns the section that ends at a position of host, with its digest if a link has it.
func (h *History) sectionAt(host string, at logfile.Position) section {
	s := section{log: at.Log, end: at.Offset}
	if v, ok := h.links.get(at.Log.Seq, host); ok && nameOf(v) == at.Log && v.Pos == at.Offset {
		s.digest = v.Digest
	}
	return s
}

// Foot returns the version links that a replica copies when it begins with a log of source: the link of the previous
// log and that of the log itself.
func (h *History) Foot(source string, log logfile.Name) (links []symlinktree.Version) {
	l, ok := h.rawLinks.get(log.Seq, source)
	before := log.Seq - 1
	if prev, known := l.Predecessor(); known {
		before = prev.Seq // numbers can be skipped
	}
	// Number 0 only marks the host that created the resource: see Created.
	if prev, known := h.rawLinks.get(before, source); known && before > 0 {
		links = append(links, prev)
	}
	if ok {
		links = append(links, l)
	}
	return links
}
