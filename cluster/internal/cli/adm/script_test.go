package adm

import (
	"maps"
	"os"
	"strings"
	"testing"
)

func scriptRig(t *testing.T) *rig {
	r := newRig(t, "hostb")
	r.use("pair")
	r.put(canVerify + "\nlocal-hostb/can-snapshot -> marsd-userspace[v1]")
	return r
}

// An ambiguous line of a script acts like the plain one, and warns. That of a person is refused.
func TestAmbiguousValues(t *testing.T) {
	r := scriptRig(t)
	r.startDaemon("")
	for _, c := range [][3]string{
		{"set-replay-delay r0 %", "5M", "5m"},
		{"set-verify-interval r0 %", "90M", "90m"},
		{"set-sync-mode r0 near 1 %", "1M", "1m"},
		{"set-retention r0 %", "1d6M", "1d6m"},
		{"set-retention r0 1d %", "--daily=1 --daily=2", "--daily=2"},
		{"set-check-limits r0 %", "lag=1:2 lag=3:4", "lag=3:4"},
		{"lowlevel-set-host-ip hosta %", "--ip-hosta=127.0.0.8 --ip-hosta=127.0.0.9", "--ip-hosta=127.0.0.9"},
		{"view r0 --window=% --macro=%{window}", "2M", "120"},
		{"view r0 --keep-backups=% --macro=%{keep-backup-hours}", "2M", "60d"},
		{"snapshot r0 s --at=%", "6M", "6m"},
		{"rewind r0 --to=%", "6M", "6m"},
	} {
		run := func(text string, person bool) result {
			r.env.Person = person
			return r.run(strings.Fields("--dry-run -v " + strings.Replace(c[0], "%", text, 1))...)
		}
		got, want := run(c[1], false), run(c[2], false)
		if got.code == ExitUsage || got.code != want.code || got.out != want.out || strings.Count(got.err, "is read as") != 1 {
			t.Errorf("%q: a script gets %+v, want one warning and %+v", c, got, want)
		}
		if got := run(c[1], true); got.code != ExitUsage {
			t.Errorf("%q: a person gets %+v, want a refusal", c, got)
		}
	}
	r.env.Person = false
	for _, line := range []string{"failover r0 --max-loss=5M", "archive prune $DIR 6M", "archive prune $DIR 1d --daily=9 --daily=1"} {
		if got := r.run(strings.Fields(line)...); got.code != ExitUsage {
			t.Errorf("%s, which no release has accepted, gives %+v", line, got)
		}
	}
}

func TestAmbiguousValueKeepsRecoveryWindow(t *testing.T) {
	r := scriptRig(t)
	r.ok("set-retention", "r0", "24h", "--no-wait")
	r.ok("set-retention", "r0", "30M", "--no-wait") // there is no past yet
	r.ok("set-retention", "r0", "1h", "--daily=5", "--no-wait")
	must(t, os.WriteFile(r.tree().Root()+"/resource-r0/local-hostb/snapshots", []byte("unreadable"), 0o600))
	r.ok("set-replay-delay", "r0", "2h")
	r.ok("set-replay-delay", "r0", "60M") // no write waits
	r.put("resource-r0/replay-hostb -> log-000000001-hosta,4096,0")
	before := r.state()
	for _, line := range []string{"set-retention r0 6M --daily=5", "set-retention r0 1h --daily=5 --daily=1",
		"set-retention r0 1h --daily=5 --max-size=9G --max-size=1G", "set-retention r0 60M", "set-replay-delay r0 6M"} {
		got := r.run(strings.Fields(line + " --force --no-wait")...)
		if got.code != ExitFailed || !strings.Contains(got.err, "would shorten") || !maps.Equal(before, r.state()) {
			t.Errorf("%s gives %+v, want a refusal", line, got)
		}
	}
	r.ok("set-retention", "r0", "60M", "--daily=5", "--no-wait")
	r.ok("set-retention", "r0", "6m", "--timeout=1M", "--no-wait")
}
