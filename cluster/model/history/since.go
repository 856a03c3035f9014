package history

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"mars/logfile"
)

// Errors of Since and InLine: the history does not lead back to the position.
var (
	ErrOther   = errors.New("another history")              // the position is in another history
	ErrUnknown = errors.New("version links do not tell it") // they were deleted, or have not arrived
)

// Stretch is a part of a log: the bytes from From up to To, or up to its end if To is negative.
type Stretch struct {
	Log      logfile.Name
	From, To int64
	// Gap is the number of the last log before a gap that precedes Log; 0: no gap.
	Gap int
}

// Since lists the logs in the history of host from position base up to log current, newest first. Of current it
// includes everything that exists.
func (h *History) Since(host string, current logfile.Name, base logfile.Position) (parts []Stretch, err error) {
	end := int64(-1)
	l := h.upTo(host, current)
	real := func(log logfile.Name) logfile.Name {
		log.Host = strings.TrimSuffix(log.Host, aliasSuffix(host))
		return log
	}
	for i, s := range l.sections {
		switch {
		case s.atLeast:
			return nil, fmt.Errorf("%w: those of %s do not tell where it left %s", ErrUnknown, host, s.log)
		case s.log == base.Log && end >= 0 && end < base.Offset:
			return nil, fmt.Errorf("%w: that of %s has left %s at %d, before %d", ErrOther, host, s.log, end, base.Offset)
		case s.log == base.Log:
			return append(parts, Stretch{Log: real(s.log), From: base.Offset, To: end}), nil
		case s.hides(base.Log):
			return nil, fmt.Errorf("%w: those of %s were compacted", ErrUnknown, base.Log)
		case s.log.Seq <= base.Log.Seq:
			return nil, fmt.Errorf("%w: that of %s has %s and not %s", ErrOther, host, s.log, base.Log)
		}
		part := Stretch{Log: real(s.log), To: end}
		if i+1 < len(l.sections) {
			end = l.sections[i+1].end
			if s.afterGap {
				part.Gap = l.sections[i+1].log.Seq
			}
		}
		parts = append(parts, part)
	}
	return nil, fmt.Errorf("%w: those of %s do not lead from %s to %s", ErrUnknown, host, current, base.Log)
}

// upTo returns the history of host up to a log.
func (h *History) upTo(host string, log logfile.Name) ancestry {
	s := section{log: h.uniqueName(host, log)}
	if v, ok := h.links.get(log.Seq, host); ok && nameOf(v) == s.log {
		s.end, s.digest = v.Pos, v.Digest
	}
	if l := h.ancestry(host); l.sections[0] == s {
		return l
	}
	return h.traceBack(host, s)
}

// Has reports whether the history of host, whose position is now, contains everything up to p, without a gap since p.
func (h *History) Has(host string, now, p logfile.Position) bool {
	if p.Offset == 0 {
		return p.Log.Seq <= 1 // if that log remained empty, its number may have been used for another log
	}
	if now.Log == p.Log {
		return now.Offset >= p.Offset
	}
	parts, err := h.Since(host, now.Log, p)
	return err == nil && !HasGap(parts)
}

// HasGap reports whether there is a gap between the parts.
func HasGap(parts []Stretch) bool {
	return slices.ContainsFunc(parts, func(s Stretch) bool { return s.Gap > 0 })
}

// HasLeft reports whether p is certainly not in the history of host, a primary.
func (h *History) HasLeft(host string, p logfile.Position) bool {
	now := h.Newest(host).Log
	if now.Seq < p.Log.Seq {
		return false // newer links of host have not arrived yet
	}
	_, err := h.Since(host, now, p)
	return errors.Is(err, ErrOther)
}

// InLine checks that the history of node leads from end to at. If not, it returns the reason: the replica has followed
// another branch, and does not become consistent at end, although its position has a higher log number. A replica in
// front of end may still get there, so the result is nil.
func (h *History) InLine(node string, at, end logfile.Position) error {
	if at.Log == end.Log || at.Log.Seq < end.Log.Seq || end.Log.IsZero() {
		return nil
	}
	_, err := h.Since(node, at.Log, end)
	return err
}

// Written returns p, or the end of the previous log if the log of p is still empty, by the links of host.
func (h *History) Written(host string, p logfile.Position) logfile.Position {
	parts := h.upTo(host, p.Log).sections
	for i := 1; i < len(parts) && p.Offset == 0 && !parts[i-1].afterGap && !parts[i].atLeast; i++ {
		p = logfile.Position{Log: parts[i].log, Offset: parts[i].end}
	}
	return p
}

// Own lists the logs that host has written without interruption by another primary or a gap, up to its newest one,
// oldest first. Each has the offset at which host left it; the newest one has its length.
func (h *History) Own(host string) (list []logfile.Position) {
	last := h.Newest(host)
	if last.Log.IsZero() {
		return nil
	}
	for i, s := range h.upTo(host, last.Log).sections {
		if i == 0 {
			s.end = last.Offset
		}
		if s.log.Host != host || s.atLeast {
			break
		}
		list = append(list, logfile.Position{Log: s.log, Offset: s.end})
		if s.afterGap {
			break
		}
	}
	slices.Reverse(list)
	return list
}

// Follows reports whether log continues the log from, directly or through others.
func (h *History) Follows(from, log logfile.Name) bool {
	for i, s := range h.upTo(log.Host, log).sections {
		if s.atLeast || s.log == from {
			return i > 0 && s.log == from && !s.atLeast
		}
	}
	return false
}
