package rules

import "testing"

func TestParseCondition(t *testing.T) {
	for word, want := range map[string]condition{
		"is-device-off":   {"is-device-off", true, "device", false},
		"is-primary":      {"is-primary", true, "primary", true},
		"is-secondary-1":  {"is-secondary-1", true, "secondary", true},
		"fetch-0":         {"fetch-0", false, "fetch", false},
		"is-copying":      {"is-copying", true, "fetch", true},
		"attached-on":     {"attached-on", false, "attach", true},
		"is-replaying-on": {"is-replaying-on", true, "replay", true},
		"is-consistent":   {"is-consistent", true, "consistent", true},
	} {
		if got, err := ParseCondition(word); err != nil || got != want {
			t.Errorf("%s: %+v, %v; want %+v", word, got, err, want)
		}
	}
	for _, word := range []string{"", "is-", "-on", "is-on", "device", "consistent", "is-attach-on-on", "primary-maybe"} {
		if got, err := ParseCondition(word); err == nil {
			t.Errorf("%q: %+v, want an error", word, got)
		}
	}
}
