package history

import (
	"slices"
	"strings"

	"mars/logfile"
)

// Discarded returns those of logs that belong to a discarded branch: the designated primary writes a history without
// them, and no member has them in its own. While that is not certain, the result is empty.
func (h *History) Discarded(logs []logfile.Name) []logfile.Name {
	head, tip, ok := h.head()
	if !ok || head != h.primary || !h.isPrimary[head] || tip.log.Host != head {
		return nil
	}
	path := h.ancestry(head)
	if slices.ContainsFunc(path.sections, func(s section) bool { return s.atLeast }) {
		return nil
	}
	logs = path.without(slices.Clone(logs))
	logs = slices.DeleteFunc(logs, func(log logfile.Name) bool {
		if log.Seq <= tip.log.Seq {
			return log.Seq < path.oldest().Seq // older logs are deleted by their number
		}
		_, recorded := h.Lineage(log)
		return log.Host == head || !recorded // it can be the next log of the head
	})
	for _, m := range h.replicas() {
		if len(logs) == 0 {
			break
		}
		at, known := h.positions[m]
		if !known {
			return nil
		}
		logs = slices.DeleteFunc(h.ancestry(m).without(logs), func(log logfile.Name) bool {
			_, holds := h.Holds(m, log)
			return log.Host == m && log.Seq > at.Seq && holds // the replay link of its writer is late
		})
	}
	return logs
}

// without removes the logs of l from a list.
func (l ancestry) without(logs []logfile.Name) []logfile.Name {
	return slices.DeleteFunc(logs, func(log logfile.Name) bool {
		i, found := slices.BinarySearchFunc(l.sections, log.Seq, func(s section, seq int) int { return seq - s.log.Seq })
		if !found {
			return i < len(l.sections) && l.sections[i].hides(log)
		}
		return l.sections[i].log == log || strings.HasPrefix(l.sections[i].log.Host, log.Host+aliasMarker)
	})
}
