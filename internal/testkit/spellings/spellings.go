// Package spellings has the ways in which users write values. The tests of each program run them through all its places
// that take such a value.
package spellings

import (
	"strings"
	"testing"
	"time"
)

// Table has the spellings of one kind of value.
type Table[T comparable] struct {
	Accepted map[T][]string      // by meaning; the first is the plainest
	Refused  map[string][]string // with the readings that the error has to offer
}

// Check runs all spellings through a place.
func (table Table[T]) Check(t testing.TB, place string, read func(text string) (T, error)) {
	t.Helper()
	for want, texts := range table.Accepted {
		for _, text := range texts {
			if got, err := read(text); err != nil || got != want {
				t.Errorf("%s reads %q as %v, %v; want %v", place, text, got, err, want)
			}
		}
	}
	table.CheckRefused(t, place, func(text string) error { _, err := read(text); return err })
}

// CheckRefused runs the wrong and the ambiguous spellings through a place.
func (table Table[T]) CheckRefused(t testing.TB, place string, read func(text string) error) {
	t.Helper()
	for text, readings := range table.Refused {
		err := read(text)
		if err == nil {
			t.Errorf("%s accepts %q", place, text)
			continue
		}
		for _, reading := range readings {
			if !strings.Contains(err.Error(), reading) {
				t.Errorf("%s refuses %q without the reading %s: %v", place, text, reading, err)
			}
		}
	}
}

// Spans are spans of time.
var Spans = Table[time.Duration]{
	Accepted: map[time.Duration][]string{
		90 * time.Minute:    {"90m", "090m", "5400s", "1.5h", "1H30M", "1h 30min", " 90\u00a0Minutes ", "01:30:00"},
		36 * time.Hour:      {"36h", "1d12h", "1.5d", "1 day 12 hours"},
		14 * 24 * time.Hour: {"336h", "14d", "14 days", "2w", "2 Weeks"},
	},
	Refused: map[string][]string{"6M": {"6m", "180d"}, "1:30": {"1h30m", "1m30s"}, "6 months": nil, "1,5h": nil, "10G": nil, "soon": nil},
}

// Sizes are numbers of bytes.
var Sizes = Table[int64]{
	Accepted: map[int64][]string{3 << 29: {"1536M", "01536M", "1.5G", "1.5GB", "1.5Gi", "1.5GiB", "1.5 GiB"}},
	Refused:  map[string][]string{"2gB": {"2G", "units of 1000"}, "1,5G": nil, "5h": nil},
}

// Counts are whole numbers.
var Counts = Table[int]{
	Accepted: map[int][]string{10: {"10", "010", "+10", " 10 ", "0xa"}, 8: {"8", "08"}},
	Refused:  map[string][]string{"-1": nil, "1.5": nil, "1,000": nil, "ten": nil},
}

// Lists are lists of names. The meaning has commas between them.
var Lists = Table[string]{
	Accepted: map[string][]string{"hosta,hostb": {"hosta,hostb", "hosta, hostb", "hosta hostb", `"hosta", "hostb"`}},
}

// Now is the time at which PointsInTime are typed.
var Now = time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)

// PointsInTime are times. The meaning is the span before Now.
var PointsInTime = Table[time.Duration]{
	Accepted: map[time.Duration][]string{14 * time.Hour: {
		"2026-11-22T22:00:00Z", "22:00", "10:00 pm", "yesterday 22:00", "14h", "14 hours ago", "@1795384800",
		// date
		"Sun Nov 22 22:00:00 UTC 2026", "Sun Nov 22 10:00:00 PM UTC 2026", "Sun 22 Nov 2026 10:00:00 PM UTC",
		"Sun 22 Nov 22:00:00 GMT 2026", "Mon Nov 23 01:00:00 +03 2026", "Sun, 22 Nov 2026 18:30:00 -0330",
		"2026-11-22T22:00:00,000000000+00:00",
		// journalctl and systemctl
		"Nov 22 22:00:00", "Nov 22 22:00:00.000000", "2026-11-22T23:00:00+0100", "Sun 2026-11-22 22:00:00 UTC",
		"Sun 2026-11-22 22:00:00 UTC; 14h ago",
		// PostgreSQL
		"2026-11-22 22:00:00.000 UTC", "2026-11-22 23:00:00+01",
		// marsadm and the page
		"2026-11-22 22:00:00.000000 +0000", "1795384800.000000000", "14:00:00 ago", "Nov 22, 22:00",
	}},
	Refused: map[string][]string{
		"6M": {"6m", "180d"}, "3/4/2026 10:00": {"2026-03-04", "2026-04-03"}, "+2s": {"2s ago"},
		"Fri Nov 22 22:00:00 UTC 2026": nil, "2026-11-22 22:00 IST": nil, "Feb 30 10:00": nil, "@1795384800000": nil,
	},
}
