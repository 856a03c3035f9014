package history

import (
	"slices"

	"mars/logfile"
)

// run is a series of logs of one writer whose links were compacted. A history has it as a single log, with the name of
// the first log and the length of all.
type run struct {
	first  logfile.Name
	length int64
}

// runLength returns the bytes of the run that begins with a log; 0 if none does.
func (h *History) runLength(first logfile.Name) (length int64) {
	for _, r := range h.runs {
		if r.first == first {
			length = max(length, r.length)
		}
	}
	return length
}

// hides reports whether log is in the run that s stands for, after its first log.
func (s section) hides(log logfile.Name) bool {
	return log.Host == s.log.Host && s.log.Seq < log.Seq && log.Seq <= s.lastSeq
}

// splitRun returns the sections of a run, newest first. A member that was cut off can have come further than the writer
// of the run knew. The log in which it stands, or at which its branch begins, gets a section, so that it is found as the
// common log. The length of the whole run serves as an upper bound for that of each section.
func (h *History) splitRun(whole section) (sections []section) {
	var cuts []int
	for _, at := range h.positions {
		if whole.hides(at.Log()) {
			cuts = append(cuts, at.Seq)
		}
	}
	for _, l := range slices.Concat(h.lineages...) {
		if prev := l.lineage.Prev.Log; l.host != prev.Host && whole.hides(prev) {
			cuts = append(cuts, prev.Seq)
		}
	}
	slices.Sort(cuts)
	rest := whole
	for _, seq := range slices.Backward(slices.Compact(cuts)) {
		log := logfile.Name{Seq: seq, Host: whole.log.Host}
		sections = append(sections, section{log: log, end: whole.end, lastSeq: rest.lastSeq})
		rest.lastSeq = seq - 1
	}
	return append(sections, rest)
}
