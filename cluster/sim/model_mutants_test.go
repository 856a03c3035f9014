package sim

import (
	"slices"
	"strings"
	"testing"

	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
)

// Negative control: each rule of the model finds a mistake.
func TestModelMutants(t *testing.T) {
	// instead runs another command line for a command, and returns code unless that is negative.
	instead := func(verb, other string, code int) func(*model) {
		return func(m *model) {
			m.misrun = func(line []string, run func(...string) int) int {
				if line[0] != verb {
					return run(line...)
				} else if real := run(strings.Fields(other)...); code < 0 {
					return real
				}
				return code
			}
		}
	}
	// silently drops the output of each command.
	silently := func(m *model) {
		m.misrun = func(line []string, run func(...string) int) int {
			defer run("view-role", "r")
			return run(line...)
		}
	}
	// emptiesTarget lets archive prune delete everything.
	emptiesTarget := func(m *model) {
		m.misrun = func(line []string, run func(...string) int) int {
			code := run(line...)
			if line[0] == "archive" {
				_ = m.server.Rename(backupTarget, serverMount+"/gone") // the test fails if the target stays
			}
			return code
		}
	}
	// releasesOldPrimary applies the mode of a successor to a.
	releasesOldPrimary := func(m *model) {
		m.misrun = func(line []string, run func(...string) int) int {
			if slices.Contains(line, "async") {
				_ = m.w.named("a").life().node.Tree().Set(schema.SyncMode.Of(res).Path, "async") // the test fails without it
			}
			return run(line...)
		}
	}
	// misreadFrom changes a byte from the n-th read on.
	misreadFrom := func(n int) func(*model) {
		return func(m *model) {
			m.misread = func(s *state) {
				n--
				if n <= 0 {
					s.data[100]++
				}
			}
		}
	}
	const (
		window  = "a: set-retention r 1h;a: mark r m1;write r 0 1;a: mark r m2;"
		split   = "isolate a;b: pause-fetch r;b: primary r --force;write r 0 1"
		backups = "a: backup r /server/backup;write r 0 1;sleep 2s;a: backup r /server/backup --force;"
		nothing = "view r"
	)
	cases := newCases(t, "P4", "P19", "P22", "P23", "P24", "read", "present", "handover", "failover", "verify", "moment")
	for name, c := range map[string]struct {
		steps  string
		mutate func(*model)
	}{
		"present":   {window + "a: cron", instead("cron", "rewind r --to m1", -1)},
		"moment":    {window + "a: snapshot r s --at m1", instead("snapshot", "snapshot r s --at m2", -1)},
		"done":      {window + "a: rewind r --to m1", instead("rewind", nothing, cli.ExitDone)},
		"refusal":   {"b: pause-fetch r", instead("pause-fetch", "pause-fetch r", cli.ExitFailed)},
		"P4":        {"b: pause-replay r", misreadFrom(1)},
		"P19":       {"b: snapshot r s", misreadFrom(2)},
		"P22":       {"b: snapshot r s;b: down r;b: cron;b: up r;sleep 1s", instead("cron", "fake-sync r --force", -1)},
		"P23":       {window + "a: cron;a: rewind r --to m1", instead("cron", "admit-clients r", -1)},
		"P24":       {"a: backup r " + backupTarget, func(m *model) { m.misrestore = func(s *state) { s.data[100]++ } }},
		"failover":  {"sleep 1s;stop a;fail-over b", instead("failover", nothing, cli.ExitFailed)},
		"sync-mode": {"a: set-sync-mode r sync 1;b: pause-fetch r;write r 0 1;stop a;b: failover r", instead("failover", "primary r --force", -1)},
		"advice":    {split, instead("invalidate", nothing, cli.ExitFailed)},
		"liveness":  {split, instead("invalidate", nothing, cli.ExitTimeout)},
		"handover":  {"sleep 1s", instead("primary", nothing, cli.ExitTimeout)},
		"copies":    {"a: set-copies r 4", instead("set-copies", nothing, cli.ExitDone)},
		"read":      {"use a;write r 0 1", misreadFrom(2)},
		"continue":  {"b: open-device r;use b;a: cron;write r 0 1", instead("cron", "close-device r --force --host=b", -1)},
		"verify":    {"rot b 3", instead("verify", nothing, cli.ExitDone)},

		"P22, a command hides a lost past":     {"b: set-retention r 1h;write r 0 1;sleep 8s;b: down r;b: leave-resource r", silently},
		"P22, a command hides a lost snapshot": {"b: snapshot r s;b: down r;b: leave-resource r", silently},
		"copies, none is replaced":             {"c: down r;c: leave-resource r;a: set-copies r 2 --replace-after 5s;stop b;members 3", instead("set-copies", "set-copies r 2", -1)},
		"sync-mode, an old primary confirms":   {"a: set-sync-mode r sync 1;use a;isolate a;fail-over b;b: set-sync-mode r async;write r 0 1", releasesOldPrimary},
		"P22, a wrong copy wins":               {"rot a 3", instead("verify", "verify r --repair --force", -1)},

		"valid, a refusal":         {"b: backup r " + backupTarget, instead("backup", nothing, cli.ExitFailed)},
		"valid, a timeout":         {"a: resize r 81920", instead("resize", nothing, cli.ExitTimeout)},
		"valid, a repetition":      {"kill-at 1 b: invalidate r;b: invalidate r", instead("invalidate", nothing, cli.ExitFailed)},
		"valid, a listed mark":     {window + "sleep 1s", instead("snapshot", nothing, cli.ExitFailed)},
		"valid, a listed time":     {"a: set-retention r 1h;note @t", instead("snapshot", nothing, cli.ExitFailed)},
		"valid, a listed snapshot": {"b: snapshot r s;sleep 1s;a: rewind r --to s", instead("rewind", nothing, cli.ExitFailed)},
		"done, no sync":            {"b: invalidate r", instead("invalidate", nothing, cli.ExitDone)},
		"done, no member":          {"c: down r;c: leave-resource r;c: join-resource r /dev/new", instead("join-resource", nothing, cli.ExitDone)},
		"settle":                   {"b: cron", instead("cron", "pause-sync r", -1)},
		"moment, an old present":   {"b: set-retention r 1h;a: mark r m;write r 0 1;heal;b: snapshot r s", instead("snapshot", "snapshot r s --at m", -1)},
		"retention, a time":        {"a: set-retention r 1h;note @t;write r 0 1;a: cron;sleep 8s", instead("cron", "set-retention r 2s --force", -1)},
		"retention, a mark":        {window + "a: cron", instead("cron", "mark r m1 --delete", -1)},
		"P24, a blind check":       {"a: backup r /server/backup;spoil /server/backup flip 1", instead("archive", nothing, cli.ExitDone)},
		"P24, no moment stays":     {backups + "sleep 2s;a: archive prune /server/backup 1s --force", emptiesTarget},
		"P24, an early expiry":     {backups + "a: archive prune /server/backup 1h --force", instead("archive", "archive prune /server/backup 1s --force", -1)},
	} {
		rule, _, _ := strings.Cut(name, ",")
		cases.run(name, func(t *testing.T) {
			s := &scenario{seed: 1, nodes: 3, members: 3, steps: strings.Split(c.steps, ";")}
			m := newModel(s)
			c.mutate(m)
			if r := s.play(t, options{model: m}); !r.has(rule) {
				t.Errorf("findings %.600v, want %s", r.found, rule)
			}
		})
	}
}
