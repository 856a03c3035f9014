package sim

import (
	"strings"
	"testing"
	"time"

	"mars/cmd/marsadm/cli"
)

// Negative control: each rule about the beginning and the end of replicas finds a mistake.
func TestRenewalMutants(t *testing.T) {
	type mutant func(m *model, line []string, run func(...string) int) int
	instead := func(other string) mutant {
		return func(_ *model, _ []string, run func(...string) int) int { return run(strings.Fields(other)...) }
	}
	skip := func(*model, []string, func(...string) int) int { return cli.ExitDone }
	afterKill := func(code int) mutant {
		return func(m *model, line []string, run func(...string) int) int {
			if m.w.named("b").kills.Load() > 0 {
				return code
			}
			return run(line...)
		}
	}
	dropWrites := func(m *model, line []string, run func(...string) int) int {
		code := run(line...)
		time.Sleep(time.Second)
		m.w.writeDisks(m.w.named("a").files(), m.w.base)
		return code
	}
	const (
		renewal     = "write r 0 1;a: delete-resource r --force;a: create-resource r /dev/new r 72K"
		killedLeave = "b: down r;repeat-at 1 0s b: leave-resource r"
	)
	cases := newCases(t, "kept-disk", "unfinished, refused")
	for name, c := range map[string]struct {
		steps, verb string
		mutant
	}{
		"kept-disk":             {renewal, "delete-resource", dropWrites},
		"new-content":           {renewal, "create-resource", instead("create-resource r /dev/lv r 72K")},
		"new-device":            {renewal, "create-resource", skip},
		"inherited, a mark":     {"a: mark r m;" + renewal + ";a: cron", "cron", instead("mark r m")},
		"inherited, a snapshot": {"a: snapshot r s;" + renewal + ";a: cron", "cron", instead("snapshot r s")},
		"old-disk":              {renewal + ";b: cron", "cron", instead("join-resource r /dev/lv")},
		"leftover":              {"a: clone r copy;a: delete-resource copy", "delete-resource", skip},
		"unfinished, refused":   {killedLeave, "leave-resource", afterKill(cli.ExitFailed)},
		"unfinished, no effect": {killedLeave, "leave-resource", afterKill(cli.ExitDone)},
	} {
		cases.run(name, func(t *testing.T) {
			s := &scenario{seed: lifeSeeds, nodes: 3, members: 2, steps: strings.Split(c.steps, ";"), allValid: true}
			m := newModel(s)
			m.misrun = func(line []string, run func(...string) int) int {
				if line[0] != c.verb {
					return run(line...)
				}
				return c.mutant(m, line, run)
			}
			rule, _, _ := strings.Cut(name, ",")
			if r := s.play(t, options{model: m}); !r.has(rule) {
				t.Errorf("findings %.600v, want %s", r.found, rule)
			}
		})
	}
}
