package timeline

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // the machine may have no zones
)

func berlin(t testing.TB) *time.Location {
	zone, err := time.LoadLocation("Europe/Berlin")
	must(t, err)
	return zone
}

func TestParsePointInTime(t *testing.T) {
	now := time.Date(2026, 12, 24, 12, 0, 0, 0, berlin(t))
	for typed, want := range map[string]string{
		"10:42":                            "2026-12-24T10:42:00+01:00",
		" 9:05:07\u00a0":                   "2026-12-24T09:05:07+01:00",
		"18:00":                            "2026-12-23T18:00:00+01:00",
		"10:42 UTC":                        "2026-12-24T10:42:00Z",
		"Yesterday  18:00":                 "2026-12-23T18:00:00+01:00",
		"today 18:00":                      "2026-12-24T18:00:00+01:00",
		`"2026-12-24 10:42:07"`:            "2026-12-24T10:42:07+01:00",
		"2026-07-01 10:42":                 "2026-07-01T10:42:00+02:00",
		"2026-12-24t10:42:07.5z":           "2026-12-24T10:42:07.5Z",
		"2026-12-24T10:42:07-05:00":        "2026-12-24T10:42:07-05:00",
		"2026-12-24 10:42:07.000001 +0100": "2026-12-24T10:42:07.000001+01:00",
		"2026-12-24 10:42:07.25+01":        "2026-12-24T10:42:07.25+01:00", // as PostgreSQL prints it
		"2026-12-24 10:42:07 CET":          "2026-12-24T10:42:07+01:00",
		"2026-10-25 02:30 +0200":           "2026-10-25T02:30:00+02:00",
		"15m":                              "2026-12-24T11:45:00+01:00",
		"10 minutes ago":                   "2026-12-24T11:50:00+01:00",
		"-1d12h":                           "2026-12-23T00:00:00+01:00",
		"now":                              "2026-12-24T12:00:00+01:00",
		"Before-upgrade_2.1":               "Before-upgrade_2.1",
		"log-000000007-hosta,4096":         "log-000000007-hosta,4096",

		"00:30 +1400":                   "2026-12-25T00:30:00+14:00", // there it is the next day
		"23:30 -1200":                   "2026-12-22T23:30:00-12:00",
		"yesterday 10:00 +14":           "2026-12-24T10:00:00+14:00",
		"Dec 31 10:00:00":               "2025-12-31T10:00:00+01:00",
		"Dec 24 12:00:05":               "2026-12-24T12:00:05+01:00",
		"Wed Jul  1 10:42:07 CEST 2026": "2026-07-01T10:42:07+02:00",
		"2026-10-25 02:30 CEST":         "2026-10-25T02:30:00+02:00",
		"2026-10-25 02:30 CET":          "2026-10-25T02:30:00+01:00",
		"2026-10-25 03:00":              "2026-10-25T03:00:00+01:00",
		"2026-10-25 02:00":              "error: '2026-10-25 02:00:00 +0200', or '2026-10-25 02:00:00 +0100'",

		"2026-10-25 02:30":        "error: not unique",
		"2026-03-29 02:30":        "error: not unique",
		"2026-12-24 10:42:07 IST": "error: not a point in time", // India, Ireland or Israel
		"2026-12-24":              "error: not a point in time",
		"24.12.2026 10:42":        "error: not a point in time",
		"yesterday":               "error: not a point in time",
		"25:00":                   "error: not a point in time",
		"15":                      "error: not a point in time",
		"":                        "error: not a point in time",
		"../x":                    "error: not a point in time",
	} {
		m, err := ParsePointInTime(typed, now)
		if cause, refused := strings.CutPrefix(want, "error: "); refused {
			if err == nil || !strings.Contains(err.Error(), cause) {
				t.Errorf("%q gives %v, %v; want an error with %q", typed, m, err, cause)
			}
		} else if err != nil || m.String() != want {
			t.Errorf("%q gives %v, %v; want %s", typed, m, err, want)
		}
	}
}

// marsd gets the point in time that marsadm has read, although it may be in another zone.
func FuzzPointInTimeSurvivesRequest(f *testing.F) {
	for _, s := range []string{"10:42", "yesterday 18:00", "15m", "mark", "log-000000001-a,0", "2026-12-24 10:42:07.5 +0530"} {
		f.Add(s)
	}
	now := time.Date(2026, 12, 24, 12, 0, 0, 0, berlin(f))
	f.Fuzz(func(t *testing.T, typed string) {
		m, err := ParsePointInTime(typed, now)
		if err != nil || m.IsZero() {
			return
		}
		if again, err := ParsePointInTime(m.String(), now.UTC().Add(time.Hour)); err != nil || !again.Time.Equal(m.Time) || again.At != m.At || again.RestorePoint != m.RestorePoint {
			t.Errorf("%q is %v, which is read as %v, %v", typed, m, again, err)
		}
	})
}

func TestCheckRestorePointName(t *testing.T) {
	for name, valid := range map[string]bool{"before-upgrade": true, "v1.2": true, "now": false, "Today": false, "15m": false, "a b": false, "a/b": false, "": false, "a@b": false} {
		if err := CheckRestorePointName(name); (err == nil) != valid {
			t.Errorf("%q: %v", name, err)
		}
	}
}
