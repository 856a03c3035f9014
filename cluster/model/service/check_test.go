package service

import (
	"testing"
	"time"
)

func TestCheckInForce(t *testing.T) {
	const link = "defaults/service-health-check"
	for name, c := range map[string]struct {
		links []string
		want  Check
	}{
		"defaults":       {[]string{link, `{"name":"db"}`}, Check{"db", DefaultCheckEvery, DefaultCheckTimeout, DefaultRestartTimeout}},
		"durations":      {[]string{link, `{"name":"db","every":60,"timeout":2,"restart_timeout":3600}`}, Check{"db", time.Minute, 2 * time.Second, time.Hour}},
		"a path":         {links: []string{link, `{"name":"../../../bin/sh"}`}},
		"an argument":    {links: []string{link, `{"name":"db --drop"}`}},
		"no pause":       {links: []string{link, `{"name":"db","every":-1}`}},
		"an overflow":    {links: []string{link, `{"name":"db","timeout":9223372036854775807}`}},
		"no JSON":        {links: []string{link, "db"}},
		"a held service": {links: []string{link, `{"name":"db"}`, "defaults/service-hold", `{"reason":"restored"}`}},
	} {
		local := For(created().With(c.links...), "r", "a")
		if local.Check != c.want || local.Problem != "" {
			t.Errorf("%s: %+v with the problem %q, want %+v", name, local.Check, local.Problem, c.want)
		}
	}
}

// A member of version 0.6 does not know the check, and its report has to answer the keys nevertheless.
func TestCheckLeavesDigest(t *testing.T) {
	with := created().With("defaults/service-health-check", `{"name":"db"}`)
	if Wanted(with, "r").Digest() != Wanted(created(), "r").Digest() {
		t.Error("the health check changes the digest")
	}
}
