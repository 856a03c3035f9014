package history

import (
	"maps"
	"slices"

	"mars/logfile"
)

// walk is an ancestry that is followed from old to new: section i is the next one.
type walk struct {
	ancestry
	i int
}

// sharedWay fills in w for a replica that has no head to follow: it may continue as long as all histories that lead on
// from its position agree.
func (h *History) sharedWay(r Replica, w *Way) {
	mine := h.traceBack(r.Node, h.sectionAt(r.Node, r.At))
	empty := r.At.Offset == 0 && h.Length(r.At.Log) == 0 // an empty log cannot differ from others of its name
	first := Part{Log: r.At.Log, End: -1}
	var ahead []walk
	var parted Relation
	for _, host := range h.candidates(r) {
		l := h.ancestry(host)
		switch rel := h.relate(mine, l); rel.Kind {
		case Behind, BeforeGap:
			if i := l.find(r.At.Log); i >= 0 { // else that history is known only after its gap
				ahead = append(ahead, walk{l, i})
			}
		case Diverged:
			if empty {
				continue
			}
			from := rel.Common
			if from.Log.IsZero() && l.find(r.At.Log) >= 0 {
				from = r.At // same position, different history
			}
			parted = rel
			if from.Log == r.At.Log && (first.End < 0 || from.Offset < first.End) {
				first.End = from.Offset
			}
		}
	}
	w.Path, w.Fork = sharedPath(ahead, first)
	if !w.Fork && parted.Kind == Diverged && len(w.Path) == 1 {
		w.Fork, w.Relation = true, parted
	}
	w.End = w.Path[0].End
	written, _ := h.Holds(r.At.Log.Host, r.At.Log)
	w.Left = w.End >= written // else its writer continued it: a fork
	if len(w.Path) > 1 {
		w.Next = w.Path[1].Log
	}
}

// sharedPath returns the logs that all histories in ahead have in common, beginning with first.
func sharedPath(ahead []walk, first Part) (path []Part, fork bool) {
	for log := first; ; {
		var next section
		fork = log.End >= 0
		for _, w := range ahead {
			if w.i == 0 || w.sections[w.i].atLeast { // it ends here, or the link that names the next log is late
				continue
			}
			switch s := w.sections[w.i]; {
			case log.End < 0:
				log.End, next = s.end, w.sections[w.i-1]
			case s.end != log.End || w.sections[w.i-1].log != next.log:
				log.End, fork = min(log.End, s.end), true
			}
		}
		path = append(path, log)
		if log.End < 0 || fork || next.afterGap {
			return path, fork
		}
		ahead = slices.DeleteFunc(ahead, func(w walk) bool { return w.i == 0 || w.sections[w.i].atLeast })
		for i := range ahead {
			ahead[i].i--
		}
		log = Part{Log: next.log, End: -1}
	}
}

// candidates returns the hosts whose histories the replica may have to follow.
func (h *History) candidates(r Replica) (list []string) {
	copied := ancestry{}
	if !r.Copied.Log.IsZero() {
		copied = h.traceBack("", section{log: r.Copied.Log, end: r.Copied.Offset})
	}
	for _, host := range h.knownHosts() {
		if len(copied.sections) > 0 {
			if rel := h.relate(copied, h.ancestry(host)); rel.Kind == Diverged && !rel.Common.Log.IsZero() {
				continue
			}
		}
		if !h.forkedAfterLeaving(host, r.Here) {
			list = append(list, host)
		}
	}
	return list
}

// knownHosts returns the hosts that have a position or a version link, sorted.
func (h *History) knownHosts() []string {
	hosts := make(map[string]bool)
	for host := range h.positions {
		hosts[host] = true
	}
	for host, v := range h.links.from(0) {
		hosts[host] = hosts[host] || !v.IsHole()
	}
	maps.DeleteFunc(hosts, func(_ string, any bool) bool { return !any })
	return slices.Sorted(maps.Keys(hosts))
}

// forkedAfterLeaving reports whether host is a former member that wrote more than the members have: the history of the
// members continues without that, or all members have passed the position where it begins. What the last primary wrote
// before it left is not meant, nor logs of which this node has a copy (here): a log that is fetched and not replayed
// yet is in no version link.
func (h *History) forkedAfterLeaving(host string, here []logfile.Name) bool {
	if len(h.members) == 0 || slices.Contains(h.members, host) {
		return false
	}
	l, known := h.ancestry(host), h.knownHosts()
	members := slices.DeleteFunc(slices.Clone(h.members), func(m string) bool { return !slices.Contains(known, m) })
	begun := l.sections // logs that are not in the history of any member
	for _, m := range members {
		begun = begun[:min(len(begun), h.newestCommon(l, m))]
	}
	if len(begun) == 0 { // it can have a longer copy of a log that the members have left
		return slices.ContainsFunc(members, func(m string) bool { return h.relate(h.ancestry(m), l).Kind == Diverged })
	}
	if slices.ContainsFunc(begun, func(s section) bool { return slices.Contains(here, s.log) }) {
		return false
	}
	for _, m := range members {
		rel := h.relate(h.ancestry(m), l)
		if rel.Kind == Diverged || rel.Kind == Unknown {
			return true
		}
		writesOwnLog := h.isPrimary[m] && h.ancestry(m).sections[0].log.Host == m
		if writesOwnLog {
			return true
		}
	}
	return false
}

// newestCommon returns the index of the newest section of l whose log is also in the history of host; len(l.sections)
// if there is none.
func (h *History) newestCommon(l ancestry, host string) int {
	for i, s := range l.sections {
		if h.ancestry(host).find(s.log) >= 0 {
			return i
		}
	}
	return len(l.sections)
}

// Beside reports whether a former member wrote a log of its own after this one after it had left.
func (h *History) Beside(log logfile.Name) bool {
	return slices.ContainsFunc(h.knownHosts(), func(host string) bool {
		return !slices.Contains(h.members, host) && h.ancestry(host).find(log) > 0 && h.forkedAfterLeaving(host, nil)
	})
}
