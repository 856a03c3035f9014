package history

import (
	"slices"
	"strings"

	"mars/internal/format/lineage"
	"mars/logfile"
)

// ancestry is the history of one host as far as the links describe it, newest section first.
type ancestry struct {
	sections []section
	// missing is the version link that would be needed to continue further back. Empty: the ancestry is complete, or
	// begins after a gap.
	missing string
	// gapSeq is the number of the gap before which the history is unknown; 0: none.
	gapSeq int
}

func (l ancestry) find(log logfile.Name) int {
	return slices.IndexFunc(l.sections, func(s section) bool { return s.log == log })
}

func (l ancestry) oldest() logfile.Name { return l.sections[len(l.sections)-1].log }

// Lineage returns what the writer of a log has recorded about it; ok is false if it has recorded nothing. A link that
// the writer's own version link contradicts does not count: an older release has used the name again.
func (h *History) Lineage(log logfile.Name) (l lineage.Link, ok bool) {
	found := h.lineages.find(log.Seq, log.Host)
	if found == nil {
		return l, false
	}
	if v := h.rawLinks.find(log.Seq, log.Host); v != nil && nameOf(v.Version) == log && v.Prev != "" &&
		v.Prev != lineage.VersionHead(*found.lineage) {
		return l, false
	}
	return *found.lineage, true
}

// traceBack follows the lineage from a section of the history of host back to the first log.
func (h *History) traceBack(host string, from section) ancestry {
	l := ancestry{sections: []section{from}}
	for {
		at := &l.sections[len(l.sections)-1]
		before, ok := section{}, false
		if link, recorded := h.Lineage(at.log); recorded {
			before, ok = h.recordedBefore(host, link, &l)
		} else {
			before, ok = h.derivedBefore(host, &l)
		}
		if !ok {
			return l
		}
		if at.afterGap {
			host = strings.TrimSuffix(at.log.Host, aliasSuffix(host)) // earlier logs were on the disk of this writer
		}
		if before.lastSeq > 0 {
			l.sections = append(l.sections, h.splitRun(before)...)
		} else {
			l.sections = append(l.sections, before)
		}
	}
}

// recordedBefore returns the section that precedes the oldest one of l, whose lineage is link. ok is false at the first
// log of the resource.
func (h *History) recordedBefore(host string, link lineage.Link, l *ancestry) (before section, ok bool) {
	at := &l.sections[len(l.sections)-1]
	at.digest = "" // identities tell recorded logs apart
	if link.Prev.Log.IsZero() {
		l.gapSeq = at.log.Seq - 1
		return before, false
	}
	before = section{log: h.uniqueName(host, link.Prev.Log), end: link.Prev.Offset}
	if now, _ := h.Lineage(before.log); now.ID.Differs(link.Prev.ID) {
		before.log.Host += aliasSuffix(link.Prev.ID.String()) // a restored writer has given the name to another log
	}
	at.afterGap = link.Gap
	if lineage.IsCompacted(link) {
		before.lastSeq = at.log.Seq - 1
	} else if !link.Gap {
		before.digest = lineage.VersionDigest(link)
	}
	return before, true
}
