package timeline

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"mars/internal/format/input"
	"mars/internal/format/logrecord"
)

// PointInTime names a state of the device. One of its fields is set, except that a restore point can come with its
// position.
type PointInTime struct {
	Time         time.Time
	At           logrecord.Position
	RestorePoint string
}

// IsZero reports whether the point in time names nothing.
func (m PointInTime) IsZero() bool {
	return m.Time.IsZero() && m.At.Log.IsZero() && m.RestorePoint == ""
}

// String returns a text that ParsePointInTime reads as the same point in time in every time zone.
func (m PointInTime) String() string {
	switch {
	case !m.At.Log.IsZero():
		return m.At.String()
	case !m.Time.IsZero():
		return m.Time.Format(time.RFC3339Nano)
	}
	return m.RestorePoint
}

// Text returns the point in time for people.
func (m PointInTime) Text() string {
	if m.At.Log.IsZero() && !m.Time.IsZero() {
		return TimeText(m.Time)
	}
	return m.String()
}

// TimeText returns a time for people, in the form that ParsePointInTime reads.
func TimeText(t time.Time) string { return t.Format("2006-01-02 15:04:05 -0700") }

// ExactText formats a time like TimeText, with microseconds.
func ExactText(t time.Time) string { return t.Format("2006-01-02 15:04:05.000000 -0700") }

var restorePointName = input.Pattern(`^[A-Za-z][A-Za-z0-9._-]{0,39}$`)

// CheckRestorePointName returns an error unless a restore point may have this name. It must not look like another kind
// of point in time.
func CheckRestorePointName(name string) error {
	if m, err := ParsePointInTime(name, time.Time{}); err != nil || m.RestorePoint != name || name == "" {
		return fmt.Errorf("restore point name %q: use 1 to 40 letters, digits, '.', '_' or '-', begin with a letter, "+
			"and avoid now, today and yesterday", name)
	}
	return nil
}

// ParsePointInTime reads a point in time as people type or paste it: 10:42, yesterday 18:00, 2026-12-24 10:42:07, RFC
// 3339, the times of date, journalctl and systemctl, @SECONDS, 15m (ago), now, a log position, or the name of a restore
// point. A time without a zone is in that of now. A time of day alone is the last one that has passed.
func ParsePointInTime(text string, now time.Time) (PointInTime, error) {
	plain := strings.Join(strings.Fields(input.Unquote(strings.TrimSpace(text))), " ")
	if at, err := logrecord.ParsePosition(plain); err == nil {
		return PointInTime{At: at}, nil
	}
	_, isNumber := input.Number(plain)
	switch lower := strings.ToLower(plain); {
	case lower == "now":
		return PointInTime{Time: now}, nil
	case lower == "today", lower == "yesterday":
		return PointInTime{}, noPointInTime(text)
	case restorePointName().MatchString(plain):
		return PointInTime{RestorePoint: plain}, nil
	case strings.HasSuffix(lower, " ago") && !strings.Contains(plain, ";"):
		return parseAge(text, plain[:len(plain)-len(" ago")], now)
	case !isNumber && !strings.ContainsAny(plain, ":@"):
		return parseAge(text, plain, now)
	}
	t, err := parseTime(text, plain, now)
	return PointInTime{Time: t}, err
}

// parseAge reads a duration before now. typed is for errors.
func parseAge(typed, text string, now time.Time) (PointInTime, error) {
	span, err := input.Span(strings.TrimPrefix(text, "-"))
	switch _, ambiguous := errors.AsType[*input.AmbiguousError](err); {
	case ambiguous:
		return PointInTime{}, err
	case err != nil || span == 0:
		return PointInTime{}, noPointInTime(typed)
	case text[0] == '+':
		return PointInTime{}, fmt.Errorf("%q would be in the future: write '%s ago' for an earlier time", typed, text[1:])
	}
	return PointInTime{Time: now.Add(-span)}, nil
}

func noPointInTime(typed string) error {
	return fmt.Errorf("%q is not a point in time: write 10:42, 'yesterday 18:00', '2026-12-24 10:42:07', 15m, "+
		"the name of a restore point, or a log position", typed)
}
