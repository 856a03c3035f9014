package input

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"
)

var (
	durationForm = Pattern(`^(?:[0-9]+(?:\.[0-9]*)?[\s\p{Zs}]*\p{L}+[\s\p{Zs}]*)+$`)
	durationPart = Pattern(`([0-9]+(?:\.[0-9]*)?)[\s\p{Zs}]*(\p{L}+)`)
)

// Pattern compiles a regular expression on first use, because that takes up to a third of a millisecond and most
// commands need none.
func Pattern(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

// durationUnits are the units that time.ParseDuration does not know.
var durationUnits = map[string]string{
	"msec": "ms", "sec": "s", "secs": "s", "second": "s", "seconds": "s", "min": "m", "mins": "m", "minute": "m", "minutes": "m",
	"hr": "h", "hour": "h", "hours": "h",
}

// Duration parses a duration: 5s, 1m30s, "5 sec", "2 min".
func Duration(s string) (time.Duration, error) {
	plain := strings.TrimSpace(s)
	if d, err := time.ParseDuration(plain); err == nil {
		return d, nil
	}
	refuse := func() (time.Duration, error) {
		return 0, fmt.Errorf("%q is not a span of time: write a number and a unit, as in 500ms, 5s, 2m or 1h", s)
	}
	if !durationForm().MatchString(plain) {
		return refuse()
	}
	plain = durationPart().ReplaceAllStringFunc(plain, func(part string) string {
		m := durationPart().FindStringSubmatch(part)
		unit := strings.ToLower(m[2])
		if short, ok := durationUnits[unit]; ok {
			unit = short
		}
		return m[1] + unit
	})
	d, err := time.ParseDuration(strings.Join(strings.Fields(plain), ""))
	if err != nil {
		return refuse()
	}
	return d, nil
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
