package history

import (
	"slices"

	"mars/internal/format/schema"
	"mars/logfile"
)

// Only lists the parts of logs that host has and no other host with a position has, oldest first. Only a host counts for
// which synced is true. It has the whole history up to its position, even if its version links for it were deleted.
func (h *History) Only(host string, synced func(host string) bool) (list []Stretch) {
	var common logfile.Position
	canReplay := make(map[string]bool) // the logs of host that it has fetched
	for _, other := range h.Hosts() {
		if other == host || !synced(other) {
			continue
		}
		rel := h.Relate(host, other)
		if rel.Common.Passed(common) {
			common = rel.Common
		}
		canReplay[other] = rel.Kind != Diverged // a writer keeps the version link of a log that it has discarded
	}
	for by, mine := range h.links.from(common.Log.Seq) {
		if by != host {
			continue
		}
		have := int64(0)
		if nameOf(mine) == common.Log {
			have = common.Offset
		}
		for other, v := range h.links.numbered(mine.Seq) {
			if canReplay[other] && nameOf(v) == nameOf(mine) {
				have = max(have, v.Pos)
			}
		}
		if length := h.runLength(nameOf(mine)); length > 0 && h.ancestry(host).find(nameOf(mine)) > 0 {
			mine.Pos = length
		}
		if mine.Pos > have {
			published, _ := h.rawLinks.get(mine.Seq, host)
			list = append(list, Stretch{Log: nameOf(published), From: have, To: mine.Pos})
		}
	}
	return list
}

// HasUnlogged reports whether host may have unlogged writes that other lacks: host has a gap after their last common
// position. No count of bytes includes such writes.
func (h *History) HasUnlogged(host, other string) bool {
	rel := h.Relate(host, other)
	if rel.Kind != Diverged {
		return rel.Kind == AfterGap
	}
	l, common := h.ancestry(host), rel.Common.Log.Seq
	return l.gapSeq > common || slices.ContainsFunc(l.sections, func(s section) bool { return s.afterGap && s.log.Seq > common })
}

// WrittenBeyond returns the bytes of log that host has and other lacks, without logs that have only barriers of scrubs.
func (h *History) WrittenBeyond(host, other string) int64 {
	rel := h.Relate(host, other)
	if rel.ExtraA == 0 || h.tree == nil {
		return rel.ExtraA
	}
	for _, s := range h.ancestry(host).sections {
		if s.log.Seq > rel.Common.Log.Seq && s.end <= schema.VerifyOnly.Of(h.r, s.log.Host).Get(h.tree)[s.log.Seq] {
			rel.ExtraA -= s.end
		}
	}
	return rel.ExtraA
}
