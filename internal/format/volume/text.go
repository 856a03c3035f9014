package volume

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"mars/internal/format/logrecord"
	"mars/internal/format/value"
)

// prefix begins the text of a layout with further volumes. It is no number, so that older releases find no size, and
// never open the disk.
const prefix = "volumes="

// MaxText limits the text of a layout, in bytes, for requests that add or enlarge a volume. A removal, which a failover
// can need, always fits into value.MaxLink, because it adds the name of one log.
const MaxText = 900

const (
	sameLog = "=" // names a hole with the log that the text has named last
	gib     = 1 << 30
)

// String returns the size of a plain layout, else the segments: volumes=:4096+wal:8192+-log-000000007-hosta:4096.
func (l Layout) String() string {
	if l.IsPlain() {
		return strconv.FormatInt(l.Size(), 10)
	}
	parts := make([]string, len(l))
	var last logrecord.Name
	for i, s := range l {
		name := s.Volume
		switch {
		case s.Hole && s.Removed.IsZero():
			name = "-"
		case s.Hole && s.Removed == last:
			name = sameLog
		case s.Hole:
			name, last = "-"+s.Removed.String(), s.Removed
		}
		parts[i] = name + ":" + formatLength(s.Len)
	}
	return prefix + strings.Join(parts, "+")
}

// Parse is the inverse of String. A broken number counts with its leading digits, as in the original.
func Parse(text string) (Layout, error) {
	segments, ok := strings.CutPrefix(text, prefix)
	if !ok {
		_, err := value.ParseInt(text)
		return Plain(value.LeadingInt(text)), err
	}
	var l Layout
	var last logrecord.Name
	for part := range strings.SplitSeq(segments, "+") {
		s, err := parseSegment(part, last)
		tooLarge := s.Len > math.MaxInt64/2-l.Size()
		wrongStart := len(l) == 0 && (s.Hole || s.Volume != First)
		if err != nil || tooLarge || wrongStart {
			return nil, fmt.Errorf("%w: %.80q is no segment of a volume here", value.ErrValue, part)
		}
		l = l.with(s)
		last = cmp.Or(s.Removed, last)
	}
	return l, nil
}

func formatLength(n int64) string {
	if n%gib == 0 {
		return strconv.FormatInt(n/gib, 10) + "G"
	}
	return strconv.FormatInt(n, 10)
}

func parseLength(text string) (int64, error) {
	digits, inGiB := strings.CutSuffix(text, "G")
	n, err := value.ParseInt(digits)
	if inGiB {
		n = min(n, math.MaxInt64/gib) * gib // Parse refuses that maximum
	}
	return n, err
}

func parseSegment(text string, last logrecord.Name) (s Segment, err error) {
	name, length, _ := strings.Cut(text, ":")
	if s.Len, err = parseLength(length); err != nil || s.Len == 0 {
		return s, value.ErrValue
	}
	switch log, hole := strings.CutPrefix(name, "-"); {
	case name == sameLog && !last.IsZero():
		s.Hole, s.Removed = true, last
	case hole && log != "":
		s.Hole = true
		s.Removed, err = logrecord.ParseName(log)
	case hole:
		s.Hole = true
	case name != First:
		s.Volume, err = name, ValidName(name)
	}
	return s, err
}
