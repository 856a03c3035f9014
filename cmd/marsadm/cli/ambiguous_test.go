package cli

import (
	"strings"
	"testing"
)

// A value with two meanings is refused for a person and for a script, whatever they consent to.
func TestAmbiguousValues(t *testing.T) {
	r := newRig(t, "hostb")
	r.use("pair")
	r.startDaemon("")
	r.settle()
	const bothReadings, twice = "for minutes, or", "is given twice"
	for line, want := range map[string]string{
		"set-replay-delay r0 5M":                    bothReadings,
		"set-verify-interval r0 90M":                bothReadings,
		"set-sync-mode r0 near 1 1M":                bothReadings,
		"set-retention r0 1d6M":                     bothReadings,
		"view r0 --window=2M":                       bothReadings,
		"view r0 --keep-backups=2M":                 bothReadings,
		"snapshot r0 s --at=6M":                     bothReadings,
		"rewind r0 --to=6M":                         bothReadings,
		"failover r0 --max-loss=5M":                 bothReadings,
		"archive prune $DIR 6M":                     bothReadings,
		"set-retention r0 1d --daily=1 --daily=2":   twice,
		"set-check-limits r0 lag=1:2 lag=3:4":       twice,
		"archive prune $DIR 1d --daily=9 --daily=1": twice,
		"lowlevel-set-host-ip hosta --ip-hosta=127.0.0.8 --ip-hosta=127.0.0.9": twice,
	} {
		for _, person := range []bool{false, true} {
			r.env.Person = person
			before := r.state()
			got := r.run(strings.Fields("--yes --force " + line)...)
			changed := withoutHeartbeats(before, r.state())
			if got.code != ExitUsage || !strings.Contains(got.err, want) || changed != "" {
				t.Errorf("%s, person %v: got %+v, want a refusal with %q\n%s", line, person, got, want, changed)
			}
		}
	}
}
