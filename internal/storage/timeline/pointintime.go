package timeline

import (
	"errors"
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

// ParseMoment reads a moment as people type or paste it: 10:42, yesterday 18:00, 2026-12-24 10:42:07, RFC 3339, the times
// of date, journalctl and systemctl, @SECONDS, 15m (ago), now, a log position, or the name of a mark. A time without a
// zone is in that of now. A time of day alone is the last one that has passed.
func ParseMoment(text string, now time.Time) (Moment, error) {
	plain := strings.Join(strings.Fields(input.Unquote(strings.TrimSpace(text))), " ")
	if at, err := logrecord.ParsePosition(plain); err == nil {
		return Moment{At: at}, nil
	}
	_, isNumber := input.Number(plain)
	switch lower := strings.ToLower(plain); {
	case lower == "now":
		return Moment{Time: now}, nil
	case lower == "today", lower == "yesterday":
		return Moment{}, noMoment(text)
	case markName().MatchString(plain):
		return Moment{Mark: plain}, nil
	case strings.HasSuffix(lower, " ago") && !strings.Contains(plain, ";"):
		return parseAge(text, plain[:len(plain)-len(" ago")], now)
	case !isNumber && !strings.ContainsAny(plain, ":@"):
		return parseAge(text, plain, now)
	}
	t, err := parseTime(text, plain, now)
	return Moment{Time: t}, err
}

// ParseScriptMoment is ParseMoment with input.MinutesForM.
func ParseScriptMoment(text string, now time.Time) (m Moment, warning string, err error) {
	return input.MinutesForM(text, func(text string) (Moment, error) { return ParseMoment(text, now) })
}

// parseAge reads a span before now. typed is for errors.
func parseAge(typed, text string, now time.Time) (Moment, error) {
	span, err := input.Span(strings.TrimPrefix(text, "-"))
	switch _, ambiguous := errors.AsType[*input.AmbiguousError](err); {
	case ambiguous:
		return Moment{}, err
	case err != nil || span == 0:
		return Moment{}, noMoment(typed)
	case text[0] == '+':
		return Moment{}, fmt.Errorf("%q would be in the future: write '%s ago' for the past", typed, text[1:])
	}
	return Moment{Time: now.Add(-span)}, nil
}

func noMoment(typed string) error {
	return fmt.Errorf("%q is not a moment: write 10:42, 'yesterday 18:00', '2026-12-24 10:42:07', 15m, "+
		"the name of a mark, or a log position", typed)
}
