package input

import (
	"fmt"
	"math/big"
	"strings"
	"time"
)

// Day is the unit d of durations.
const Day = 24 * time.Hour

// maxSpan is 146 years.
const maxSpan = 1 << 62

var (
	spanPart  = Pattern(`^([0-9]+\.?[0-9]*|\.[0-9]+) ?(\pL+) ?`)
	clockSpan = Pattern(`^([0-9]+):([0-5][0-9])(?::([0-5][0-9]))?$`)
)

// spanUnit returns the length of a unit; 0 if the word is none.
func spanUnit(word string) time.Duration {
	switch strings.ToLower(word) {
	case "ns":
		return time.Nanosecond
	case "us", "\u00b5s", "\u03bcs":
		return time.Microsecond
	case "ms", "msec", "millisecond", "milliseconds":
		return time.Millisecond
	case "s", "sec", "secs", "second", "seconds":
		return time.Second
	case "m", "min", "mins", "minute", "minutes":
		return time.Minute
	case "h", "hr", "hrs", "hour", "hours":
		return time.Hour
	case "d", "day", "days":
		return Day
	case "w", "week", "weeks":
		return 7 * Day
	}
	return 0
}

// Span parses a duration, 0 or more: 90s, 1d12h, "7 days", 2w, 01:30:00. Only 0 needs no unit.
func Span(text string) (time.Duration, error) { return SpanIn(text, 0) }

// SpanIn parses a duration, and takes a bare number as a multiple of the given unit.
func SpanIn(text string, unit time.Duration) (time.Duration, error) {
	plain := strings.TrimPrefix(strings.Join(strings.Fields(text), " "), "+")
	if n, ok := Number(plain); ok {
		switch span := n * float64(unit); {
		case span > maxSpan:
			return 0, noSpan(text)
		case n > 0 && unit == 0:
			return 0, &AmbiguousError{text, plain + "s for seconds", plain + "d for days"}
		default:
			return time.Duration(span), nil
		}
	}
	if m := clockSpan().FindStringSubmatch(plain); m != nil {
		if m[3] == "" {
			return 0, &AmbiguousError{text, m[1] + "h" + m[2] + "m", m[1] + "m" + m[2] + "s"}
		}
		plain = m[1] + "h" + m[2] + "m" + m[3] + "s"
	}
	return addParts(text, plain)
}

// addParts adds up numbers with units. typed is for errors.
func addParts(typed, rest string) (time.Duration, error) {
	var sum big.Rat
	for before := time.Duration(0); before == 0 || rest != ""; {
		m := spanPart().FindStringSubmatch(rest)
		if m == nil {
			return 0, noSpan(typed)
		}
		rest = rest[len(m[0]):]
		n, ok := new(big.Rat).SetString(m[1])
		unit := spanUnit(m[2])
		switch {
		case !ok || unit == 0:
			return 0, noSpan(typed)
		case m[2] == "M" && before != time.Hour && !beginsWithSeconds(rest): // 1H30M and 1M30S have minutes
			days := n.Mul(n, big.NewRat(30, 1)).FloatString(0)
			return 0, &AmbiguousError{typed, m[1] + "m for minutes", days + "d for months"}
		}
		sum.Add(&sum, n.Mul(n, big.NewRat(int64(unit), 1)))
		before = unit
	}
	if sum.Cmp(big.NewRat(maxSpan, 1)) > 0 {
		return 0, fmt.Errorf("%q is more than the longest duration, %dd", typed, maxSpan/Day)
	}
	return time.Duration(new(big.Int).Quo(sum.Num(), sum.Denom()).Int64()), nil
}

func beginsWithSeconds(text string) bool {
	m := spanPart().FindStringSubmatch(text)
	return m != nil && spanUnit(m[2]) == time.Second
}

func noSpan(text string) error {
	return fmt.Errorf("%q is not a duration like 90s, 15m, 24h, 7d or 2w", text)
}

// WholeSpan parses a duration that is stored as a whole number of units, up to most. It returns that number.
func WholeSpan(text string, unit, most time.Duration) (int64, error) {
	span, err := SpanIn(text, unit)
	switch {
	case err != nil:
		return 0, err
	case span > most:
		return 0, fmt.Errorf("%q is more than %s", text, FormatSpan(most))
	case span%unit != 0:
		return 0, fmt.Errorf("%q is not a multiple of %s", text, FormatSpan(unit))
	}
	return int64(span / unit), nil
}

// FormatSpan formats a duration like FormatDuration, but several whole days as 7d.
func FormatSpan(span time.Duration) string {
	if span > Day && span%Day == 0 {
		return fmt.Sprintf("%dd", span/Day)
	}
	return FormatDuration(span)
}

// FormatDuration formats a duration without units that are zero: 2m, 1m30s.
func FormatDuration(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = s[:len(s)-len("0s")]
	}
	if strings.HasSuffix(s, "h0m") {
		s = s[:len(s)-len("0m")]
	}
	return s
}
