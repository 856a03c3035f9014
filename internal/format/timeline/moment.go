package timeline

import (
	"fmt"
	"strings"
	"time"

	"mars/internal/format/input"
	"mars/internal/format/logrecord"
)

// Moment names a state of the device. One of its fields is set, except that a mark can come with its position.
type Moment struct {
	Time time.Time
	At   logrecord.Position
	Mark string
}

// IsZero reports whether the moment names nothing.
func (m Moment) IsZero() bool { return m.Time.IsZero() && m.At.Log.IsZero() && m.Mark == "" }

// String returns a text that ParseMoment reads as the same moment in every time zone.
func (m Moment) String() string {
	switch {
	case !m.At.Log.IsZero():
		return m.At.String()
	case !m.Time.IsZero():
		return m.Time.Format(time.RFC3339Nano)
	}
	return m.Mark
}

// Text returns the moment for people.
func (m Moment) Text() string {
	if m.At.Log.IsZero() && !m.Time.IsZero() {
		return TimeText(m.Time)
	}
	return m.String()
}

// TimeText returns a time for people, in the form that ParseMoment reads.
func TimeText(t time.Time) string { return t.Format("2006-01-02 15:04:05 -0700") }

// ExactText is TimeText with microseconds.
func ExactText(t time.Time) string { return t.Format("2006-01-02 15:04:05.000000 -0700") }

var markName = input.Pattern(`^[A-Za-z][A-Za-z0-9._-]{0,39}$`)

// CheckMarkName returns an error unless a mark may have this name. It must not look like another kind of moment.
func CheckMarkName(name string) error {
	if m, err := ParseMoment(name, time.Time{}); err != nil || m.Mark != name || name == "" {
		return fmt.Errorf("mark name %q: use 1 to 40 letters, digits, '.', '_' or '-', begin with a letter, "+
			"and avoid now, today and yesterday", name)
	}
	return nil
}

// ParseMoment reads a moment as people type it: 10:42, yesterday 18:00, 2026-12-24 10:42:07, RFC 3339, 15m (ago), now, a
// log position, or the name of a mark. A time without a zone is in that of now. A time of day alone is the last one
// that has passed.
func ParseMoment(text string, now time.Time) (Moment, error) {
	plain := strings.Join(strings.Fields(input.Unquote(strings.TrimSpace(text))), " ")
	lower := strings.ToLower(plain)
	if at, err := logrecord.ParsePosition(plain); err == nil {
		return Moment{At: at}, nil
	}
	if span, err := ParseSpan(strings.TrimPrefix(strings.TrimSuffix(lower, " ago"), "-")); err == nil && span > 0 {
		return Moment{Time: now.Add(-span)}, nil
	}
	switch day, clock, _ := strings.Cut(lower, " "); {
	case lower == "now":
		return Moment{Time: now}, nil
	case day == "today":
		return onDay(text, now, clock)
	case day == "yesterday":
		return onDay(text, now.AddDate(0, 0, -1), clock)
	case markName().MatchString(plain):
		return Moment{Mark: plain}, nil
	case len(plain) >= 3 && strings.Contains(plain[:3], ":"):
		m, err := onDay(text, now, plain)
		if err == nil && m.Time.After(now) {
			return onDay(text, now.AddDate(0, 0, -1), plain)
		}
		return m, err
	}
	return parseDate(text, plain, now.Location())
}

func onDay(typed string, day time.Time, clock string) (Moment, error) {
	return parseDate(typed, day.Format(time.DateOnly)+" "+clock, day.Location())
}

// parseDate reads a date with a time of day. typed is for errors.
func parseDate(typed, text string, zone *time.Location) (Moment, error) {
	text = strings.ToUpper(text)
	if n := len(time.DateOnly); len(text) > n && text[n] == 'T' {
		text = text[:n] + " " + text[n+1:]
	}
	for _, layout := range []string{"2006-01-02 15:04:05", "2006-01-02 15:04"} {
		if t, err := time.ParseInLocation(layout, text, zone); err == nil {
			return Moment{Time: t}, checkUnique(typed, t, text[len(time.DateOnly)+1:])
		}
		for _, offset := range []string{"Z07:00", " Z07:00", "-0700", " -0700", "-07", " -07"} {
			if t, err := time.Parse(layout+offset, text); err == nil {
				return Moment{Time: t}, nil
			}
		}
		// Only these names of zones have one meaning.
		for _, in := range []*time.Location{time.UTC, zone} {
			if t, err := time.ParseInLocation(layout+" MST", text, in); err == nil && t.Location() == in {
				return Moment{Time: t}, nil
			}
		}
	}
	return Moment{}, fmt.Errorf("%q is not a moment: write 10:42, 'yesterday 18:00', '2026-12-24 10:42:07', 15m, "+
		"the name of a mark, or a log position", typed)
}

// checkUnique refuses a time of day that the clocks of its zone have skipped or shown twice.
func checkUnique(typed string, t time.Time, clock string) error {
	same := func(u time.Time) bool { return u.Format(time.DateTime) == t.Format(time.DateTime) }
	skipped := !strings.HasPrefix(clock, t.Format("15:04")) && !strings.HasPrefix("0"+clock, t.Format("15:04"))
	if skipped || same(t.Add(time.Hour)) || same(t.Add(-time.Hour)) {
		return fmt.Errorf("%q is not unique, because the clocks were changed then: add the zone, as in '%s'", typed, TimeText(t))
	}
	return nil
}

var daysForm = input.Pattern(`^([0-9]{1,4}) ?(?:days?|d) ?(.*)$`)

// ParseSpan reads a span of time that can begin with days: 15m, 24h, 7d, 1d12h.
func ParseSpan(text string) (span time.Duration, err error) {
	rest := strings.ToLower(strings.TrimSpace(text))
	if m := daysForm().FindStringSubmatch(rest); m != nil {
		days, _ := time.ParseDuration(m[1] + "h") // it has at most four digits
		if span, rest = 24*days, m[2]; rest == "" {
			return span, nil
		}
	}
	more, err := input.Duration(rest)
	if err != nil || more < 0 || span+more < span {
		return 0, fmt.Errorf("%q is not a span of time like 15m, 24h or 7d", text)
	}
	return span + more, nil
}

// SpanText is the inverse of ParseSpan.
func SpanText(span time.Duration) string {
	const day = 24 * time.Hour
	if span > day && span%day == 0 {
		return fmt.Sprintf("%dd", span/day)
	}
	return input.FormatDuration(span)
}
