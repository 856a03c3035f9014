package history

import (
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// Older releases and the kernel module record no lineage. For their logs the predecessor is derived from the version
// links of the members, and the digests of these links tell two histories with the same names apart.

// derivedBefore returns the section that precedes the oldest one of l, by the version links of host. ok is false where
// l ends; l then tells why.
func (h *History) derivedBefore(host string, l *ancestry) (before section, ok bool) {
	at := &l.sections[len(l.sections)-1]
	if v, ok := h.versionAt(at.digest, at.log, at.end); ok && v.Prev == "" && v.Seq > 1 {
		at.digest = "" // a link without its predecessor has a digest that cannot be compared
	}
	if at.log.Seq <= 1 {
		return before, false
	}
	prev, found := h.predecessor(host, *at)
	if !found.known() {
		l.missing = found.missing
		return before, false
	}
	if !h.isGap(prev) {
		return section{log: nameOf(prev), end: prev.Pos, digest: prev.Digest, atLeast: found == lowerBound}, true
	}
	// Only the writer of the gap knows its history before the gap, and only until it is copied from another member.
	_, published := h.links.get(prev.Seq, prev.Origin)
	now, hasPosition := h.positions[prev.Origin]
	beforeGap := hasPosition && now.Seq < prev.Seq
	if !published || beforeGap {
		l.missing = schema.Version.Of(h.r, prev.Seq, prev.Origin).Path
		return before, false
	}
	last, ok := h.lastBeforeGap(prev)
	if !ok {
		l.gapSeq = prev.Seq
		return before, false
	}
	at.afterGap = true
	return section{log: nameOf(last), end: last.Pos, digest: last.Digest}, true
}

// certainty tells whether the previous log is known, and whether its end is.
type certainty struct {
	how     int
	missing string
}

var (
	exact      = certainty{how: 1}
	lowerBound = certainty{how: 2} // the end that the link gives may be out of date
)

func (f certainty) known() bool { return f.how > 0 }

// predecessor finds the log that precedes the one of s. It asks the links of host first, then of the writer of the log,
// then of any other host.
func (h *History) predecessor(host string, s section) (prev symlinktree.Version, how certainty) {
	row := h.links.row(s.log.Seq)
	prevIn := func(by string) (prev symlinktree.Version, ok bool) {
		for i := range row {
			v := &row[i]
			otherHistory := s.digest != "" && v.Pos == s.end && v.Digest != s.digest
			if v.host != by || nameOf(v.Version) != s.log || otherHistory {
				continue
			}
			return v.prev, v.hasPrev && v.prev.Seq < s.log.Seq
		}
		return prev, false
	}
	for _, by := range []string{host, s.log.Host} {
		if prev, ok := prevIn(by); ok {
			return prev, exact
		}
	}
	for i := range row {
		if prev, ok := prevIn(row[i].host); ok {
			return prev, exact
		}
	}
	// The host may have just started this log, and its version link has not arrived yet.
	v, published := h.links.get(s.log.Seq, host)
	if !published {
		if v, ok := h.links.get(s.log.Seq-1, host); ok {
			return v, lowerBound
		}
	}
	seq := s.log.Seq
	if published && nameOf(v) == s.log {
		seq-- // the link has arrived, but without its predecessor
	}
	return prev, certainty{missing: schema.Version.Of(h.r, seq, host).Path}
}

// isGap reports whether a version link marks a gap: its digest and its offset are zero.
func (h *History) isGap(v symlinktree.Version) bool {
	if v.Digest != symlinktree.ZeroDigest || v.Pos != 0 {
		return false
	}
	published, ok := h.links.get(v.Seq, v.Origin)
	return !ok || published.IsHole()
}

// lastBeforeGap returns the link of the last log before a gap, as published by the writer of the gap.
func (h *History) lastBeforeGap(gap symlinktree.Version) (last symlinktree.Version, ok bool) {
	for host, v := range h.links.descending() {
		if host == gap.Origin && v.Seq > 0 && v.Seq < gap.Seq && !v.IsHole() {
			return v, true
		}
	}
	return last, false
}

// versionAt returns the version link for an offset of a log with this digest. It prefers a link that names its
// predecessor.
func (h *History) versionAt(digest string, log logfile.Name, end int64) (at symlinktree.Version, ok bool) {
	for _, v := range h.links.numbered(log.Seq) {
		if v.Pos == end && v.Digest == digest && v.Origin == log.Host && (!ok || at.Prev < v.Prev) {
			at, ok = v, true
		}
	}
	return at, ok
}

// digestIsComplete reports whether the digest of a section covers the whole history up to its end. The digest of a link
// that was published without its predecessor does not, nor do those of later links.
func (h *History) digestIsComplete(s section) bool {
	if s.digest == "" || s.digest == symlinktree.ZeroDigest {
		return false
	}
	for v, ok := h.versionAt(s.digest, s.log, s.end); ok && v.Seq > 1; {
		prev, known := v.Predecessor()
		if !known {
			return false
		}
		if prev.Digest == symlinktree.ZeroDigest || prev.Seq >= v.Seq {
			return true
		}
		v, ok = h.versionAt(prev.Digest, nameOf(prev), prev.Pos)
	}
	return true
}
