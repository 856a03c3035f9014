package history

import (
	"slices"

	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// Missing returns the version links of host that were deleted although host needs them, latest first. It searches from
// log from backwards. logs are the logfiles that host has, oldest first, each with its length. Links of older logs were
// deleted together with them, and links before foot, the first log of this replica, were never used.
func (h *History) Missing(host string, from logfile.Name, logs []logfile.Position, foot int) (list []symlinktree.Version) {
	if len(logs) == 0 {
		return nil
	}
	first := max(foot, logs[0].Log.Seq) - 1
	l, ok := h.rawLinks.get(from.Seq, host)
	for _, other := range h.Links(from) { // the predecessor is the same in the links of all hosts
		if !ok {
			l, ok = other, true
		}
	}
	for ok {
		prev, known := l.Predecessor()
		if !known || prev.Seq < max(1, first) || prev.Seq >= l.Seq {
			break
		}
		if link, _ := h.Lineage(nameOf(l)); lineage.IsCompacted(link) {
			break // the links before it were deleted on purpose
		}
		if next, here := h.rawLinks.get(prev.Seq, host); here {
			l = next
			continue
		}
		gap := h.recoverLinks(host, l, logs)
		if len(gap) == 0 {
			break
		}
		list = append(list, gap...)
		l = gap[len(gap)-1]
	}
	return slices.DeleteFunc(list, func(l symlinktree.Version) bool { return l.Seq < first })
}

// recoverLinks restores the link that precedes next. The lineage of that log has it. For a log without lineage it is
// taken from another host, or computed from the lengths of the logs, together with those between it and the next older
// link that host still has.
func (h *History) recoverLinks(host string, next symlinktree.Version, logs []logfile.Position) (gap []symlinktree.Version) {
	head := next.Prev
	last, _ := next.Predecessor()
	if link, recorded := h.Lineage(nameOf(next)); recorded {
		if l, ok := schema.VersionBefore(link); ok && l.Head() == head {
			return []symlinktree.Version{l}
		}
	}
	for _, l := range h.rawLinks.numbered(last.Seq) {
		if l.Head() == head {
			return []symlinktree.Version{l}
		}
	}
	base, before := 0, ""
	for by, l := range h.rawLinks.descending() {
		if by == host && l.Seq > 0 && l.Seq < last.Seq {
			base, before = l.Seq, l.String()
			break
		}
	}
	for _, log := range logs {
		size := log.Offset
		if log.Log == nameOf(last) {
			size = last.Pos
		}
		if log.Log.Seq > base && log.Log.Seq <= last.Seq {
			l := symlinktree.NewVersion(log.Log.Seq, log.Log.Host, size, before)
			gap, before = append([]symlinktree.Version{l}, gap...), l.String()
		}
	}
	if len(gap) == 0 || gap[0].Head() != head {
		return nil // a log is missing, or has another length
	}
	return gap
}
