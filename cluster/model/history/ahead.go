package history

import (
	"mars/logfile"
)

// Part is the part of one log that belongs to a history.
type Part struct {
	Log logfile.Name
	End int64 // offset at which the history leaves the log; -1: it is the last log
}

// Ahead lists the logs that the disk of host still has to take in, oldest first, from the one at its position up to the
// end of the history it should have, or to the next gap. After a fork that is the branch of the head. A primary replays
// nothing from others: only its own logs count.
func (h *History) Ahead(host string, primary bool) (list []Part) {
	at, ok := h.positions[host]
	if !ok {
		return nil
	}
	disk := at.Log()
	own := h.ancestry(host)
	path := own
	head, _ := h.leader()
	most := int64(-1)
	for _, other := range h.Hosts() {
		thirdIsHead := head != "" && head != host && head != other
		if primary || thirdIsHead {
			continue
		}
		r := h.Relate(host, other)
		if lacks := r.Kind == Behind || r.Kind == BeforeGap || (r.Kind == Diverged && other == head); lacks && r.ExtraB > most {
			path, most = h.ancestry(other), r.ExtraB
		}
	}
	i := path.find(disk)
	if i < 0 { // the disk is on a branch of its own
		list = []Part{{disk, -1}}
		for i = range path.sections {
			if own.find(path.sections[i].log) >= 0 {
				break
			}
		}
		i--
	}
	for ; i >= 0; i-- {
		p := Part{path.sections[i].log, path.sections[i].end}
		if i == 0 {
			p.End = -1
		}
		list = append(list, p)
		if i > 0 && path.sections[i-1].afterGap {
			break
		}
	}
	return list
}

// ancestry returns the history of a host up to its position. Without a replay link (the host has left, or the link is
// late) it ends at the newest version link.
func (h *History) ancestry(host string) ancestry {
	l, ok := h.ancestries[host]
	if !ok {
		tip, stands := h.tip(host)
		for by, v := range h.links.descending() {
			if !stands && by == host && !v.IsHole() && v.Seq > 0 {
				tip = section{log: nameOf(v), end: v.Pos, digest: v.Digest}
				break
			}
		}
		l = h.traceBack(host, tip)
		h.ancestries[host] = l
	}
	return l
}

// Past lists the logs that the disk of host has completely, newest first.
func (h *History) Past(host string) (list []Part) {
	at, ok := h.positions[host]
	if !ok {
		return nil
	}
	own := h.ancestry(host)
	for _, s := range own.sections[own.find(at.Log())+1:] {
		list = append(list, Part{s.log, s.end})
	}
	return list
}
