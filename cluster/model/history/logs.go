package history

import (
	"maps"
	"slices"

	"mars/logfile"
)

// Logs returns all logs and gaps that precede or follow the position of any host. At a fork it follows only branches
// that a host with a position has, if there is one: a branch that only former members have is not the future of others.
func (h *History) Logs() map[logfile.Name]bool {
	prev, next := make(edges), make(edges)
	var stands, theirs []logfile.Name
	for _, at := range h.positions {
		stands = append(stands, at.Log())
	}
	for host, v := range h.links.from(0) {
		log := nameOf(v)
		if _, known := h.positions[host]; known {
			theirs = append(theirs, log)
		}
		before, ok := v.Predecessor()
		if v.IsHole() && v.Origin == host {
			before, ok = h.lastBeforeGap(v)
		}
		if ok {
			prev[log] = append(prev[log], nameOf(before))
			next[nameOf(before)] = append(next[nameOf(before)], log)
		}
	}
	held := prev.from(append(theirs, stands...))
	ahead := make(edges)
	for log, list := range next {
		ahead[log] = slices.DeleteFunc(slices.Clone(list), func(l logfile.Name) bool { return !held[l] })
		if len(ahead[log]) == 0 {
			ahead[log] = list
		}
	}
	// Search each direction separately: the backward search must not stop at logs that the forward search has visited.
	logs := prev.from(stands)
	maps.Copy(logs, ahead.from(stands))
	return logs
}

// Begun returns the log that a host has started after a position; of several, the one with the lowest number.
func (h *History) Begun(at logfile.Position) (next logfile.Name, ok bool) {
	for _, v := range h.links.from(at.Log.Seq + 1) {
		if ok && v.Seq > next.Seq {
			break
		}
		prev, known := v.Predecessor()
		if known && nameOf(prev) == at.Log && prev.Pos >= at.Offset && (!ok || v.Origin < next.Host) {
			next, ok = nameOf(v), true
		}
	}
	return next, ok
}

// edges maps each log to its neighbours in one direction.
type edges map[logfile.Name][]logfile.Name

// from returns the logs that can be reached from start, including start.
func (e edges) from(start []logfile.Name) map[logfile.Name]bool {
	seen := make(map[logfile.Name]bool)
	for queue := slices.Clone(start); len(queue) > 0; queue = queue[1:] {
		if n := queue[0]; !seen[n] {
			seen[n] = true
			queue = append(queue, e[n]...)
		}
	}
	return seen
}
