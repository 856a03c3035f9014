package volume

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"mars/internal/schema/value"
	"mars/logfile"
)

// prefix begins the text of a layout with further volumes. It is no number, so that older releases find no size, and
// never open the disk.
const prefix = "volumes="

// MaxText is the length of the longest text of a layout that marsadm orders, in bytes. A link holds 4095; the rest is
// for the names of logs in holes.
const MaxText = 3000

// String returns the size of a plain layout, else the segments: volumes=:4096+wal:8192+-log-000000007-hosta:4096.
func (l Layout) String() string {
	if l.IsPlain() {
		return strconv.FormatInt(l.Size(), 10)
	}
	parts := make([]string, len(l))
	for i, s := range l {
		name := s.Volume
		switch {
		case s.Hole && s.Removed.IsZero():
			name = "-"
		case s.Hole:
			name = "-" + s.Removed.String()
		}
		parts[i] = name + ":" + strconv.FormatInt(s.Len, 10)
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
	for part := range strings.SplitSeq(segments, "+") {
		s, err := parseSegment(part)
		if err != nil || s.Len > math.MaxInt64/2-l.Size() || len(l) == 0 && (s.Hole || s.Volume != First) {
			return nil, fmt.Errorf("%w: %.80q is no segment of a volume here", value.ErrValue, part)
		}
		l = l.with(s)
	}
	return l, nil
}

func parseSegment(text string) (s Segment, err error) {
	name, length, _ := strings.Cut(text, ":")
	if s.Len, err = value.ParseInt(length); err != nil || s.Len == 0 {
		return s, value.ErrValue
	}
	switch log, hole := strings.CutPrefix(name, "-"); {
	case hole && log != "":
		s.Hole = true
		s.Removed, err = logfile.ParseName(log)
	case hole:
		s.Hole = true
	case name != First:
		s.Volume, err = name, ValidName(name)
	}
	return s, err
}
