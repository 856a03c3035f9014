package history

import (
	"fmt"
	"slices"

	"mars/logfile"
	"mars/symlinktree"
)

// Links returns the version links for a log, by publishing host.
func (h *History) Links(log logfile.Name) map[string]symlinktree.Version {
	links := make(map[string]symlinktree.Version)
	for host, v := range h.rawLinks.numbered(log.Seq) {
		if nameOf(v) == log {
			links[host] = v
		}
	}
	return links
}

// Link returns the version link that host has published for a log number.
func (h *History) Link(host string, seq int) (v symlinktree.Version, ok bool) {
	return h.rawLinks.get(seq, host)
}

// Holds returns how much of a log host has, by its version link.
func (h *History) Holds(host string, log logfile.Name) (size int64, ok bool) {
	v, ok := h.rawLinks.get(log.Seq, host)
	if !ok || nameOf(v) != log {
		return 0, false
	}
	return v.Pos, true
}

// Length returns the greatest length of a log that any host has published. That of a backup node counts only if
// members may copy from it. The first log of a compacted run has the length of the run.
func (h *History) Length(log logfile.Name) (size int64) {
	size = h.runLength(log)
	for host := range h.rawLinks.numbered(log.Seq) {
		if n, _ := h.Holds(host, log); !slices.Contains(h.noSources, host) {
			size = max(size, n)
		}
	}
	return size
}

// Mentions reports whether any host has a version link for a log.
func (h *History) Mentions(log logfile.Name) bool {
	for _, v := range h.rawLinks.numbered(log.Seq) {
		if nameOf(v) == log {
			return true
		}
	}
	return false
}

// Created reports whether host has created the resource: its first log has no predecessor.
func (h *History) Created(host string) bool {
	v, ok := h.rawLinks.get(0, host)
	return ok && v.IsHole() && v.Origin == host
}

// SameBefore reports whether host and the writer of a log can have the same history before it, by the digests of
// their version links. It is true if a link is missing.
func (h *History) SameBefore(host string, log logfile.Name) bool {
	mine, _ := h.rawLinks.get(log.Seq, host)
	theirs, _ := h.rawLinks.get(log.Seq, log.Host)
	return nameOf(mine) != log || nameOf(theirs) != log || mine.Prev == "" || theirs.Prev == "" || mine.Prev == theirs.Prev
}

// Newest returns the end of the newest log that host has written; zero if there is none.
func (h *History) Newest(host string) (last logfile.Position) {
	for _, v := range h.rawLinks.descending() {
		if v.Origin == host {
			return logfile.Position{Log: nameOf(v), Offset: h.Length(nameOf(v))}
		}
	}
	return last
}

// Highest returns the highest log number of all lineage links and version links. With a writer, only logs count whose
// lineage it has recorded, or that it has written data to.
func (h *History) Highest(writer string) (seq int) {
	for host, v := range h.lineages.descending() {
		if writer == "" || host == writer {
			seq = v.Seq
			break
		}
	}
	for _, v := range h.rawLinks.descending() {
		if writer == "" || (v.Origin == writer && v.Pos > 0) {
			return max(seq, v.Seq)
		}
	}
	return seq
}

// LeftAt returns the lowest offset at which a log was left for next (zero: for any log), by the links of all hosts
// except node; -1 if there is no such link.
func (h *History) LeftAt(log, next logfile.Name, node string) int64 {
	at := int64(-1)
	for host, v := range h.rawLinks.from(log.Seq + 1) {
		prev, ok := v.Predecessor()
		if !ok || host == node {
			continue
		}
		leftForNext := nameOf(prev) == log && (next.IsZero() || nameOf(v) == next)
		if leftForNext && (at < 0 || prev.Pos < at) {
			at = prev.Pos
		}
	}
	return at
}

// Continued describes the logs that follow a log directly, with the offset at which each continues, sorted.
func (h *History) Continued(log logfile.Name) (list []string) {
	for _, v := range h.rawLinks.from(log.Seq + 1) {
		if prev, ok := v.Predecessor(); ok && nameOf(prev) == log {
			list = append(list, fmt.Sprintf("%s continues from %d", nameOf(v), prev.Pos))
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}
