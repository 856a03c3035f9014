package sim

import (
	"slices"
	"strings"
	"testing"

	"mars/cmd/marsadm/cli"
)

// Negative control: each rule about consent finds a mistake, and none without it.
func TestConsentMutants(t *testing.T) {
	type marsadm = func(line []string) (code int, text string)
	// goesOn is a guard that only warns a script.
	goesOn := func(line []string, run marsadm) (int, string) {
		return run(append(slices.Clone(line), "--yes"))
	}
	// hidesLoss prints nothing if it has consent.
	hidesLoss := func(line []string, run marsadm) (int, string) {
		code, text := run(line)
		if slices.Contains(line, "--yes") {
			return code, ""
		}
		return code, text
	}
	// alwaysAsks is a guard that refuses each command without consent, with this error.
	alwaysAsks := func(message string) func([]string, marsadm) (int, string) {
		return func(line []string, run marsadm) (int, string) {
			if slices.Contains(line, "--yes") {
				return run(line)
			}
			return cli.ExitFailed, "ERROR: " + message + "\n   HINT: " + refusalHint
		}
	}
	fires := alwaysAsks("r loses data")
	// asksLate changes a switch before its guard.
	asksLate := func(line []string, run marsadm) (int, string) {
		run([]string{"pause-replay", string(res)})
		return run(line)
	}
	const (
		snapshot = "b: snapshot r s;b: down r;b: leave-resource r"
		window   = "b: set-retention r 1h;write r 0 1;sleep 8s;b: down r;b: leave-resource r"
		split    = "isolate a;write r 0 1;b: pause-fetch r;must b: primary r --force;mend;a: invalidate r"
		paused   = "b: pause-fetch r;write r 0 1;sleep 4s;stop a;b: failover r"
		foreign  = "c: join-resource r /dev/disk"
	)
	cases := newCases(t, "unasked, a split brain", "ordinary, an empty disk")
	for name, c := range map[string]struct {
		steps, verb string
		mutant      func([]string, marsadm) (int, string)
	}{
		"consent, a late refusal":      {split, "invalidate", asksLate},
		"consent, a refusal is vague":  {foreign, "join-resource", alwaysAsks("are you sure?")},
		"P22, a snapshot":              {snapshot, "leave-resource", goesOn},
		"P22, a recovery window":       {window, "leave-resource", goesOn},
		"unasked, a split brain":       {split, "invalidate", goesOn},
		"unasked, a paused member":     {paused, "failover", goesOn},
		"unasked, a foreign disk":      {foreign, "join-resource", goesOn},
		"unnamed, a split brain":       {split, "invalidate", hidesLoss},
		"unnamed, a paused member":     {paused, "failover", hidesLoss},
		"unnamed, a foreign disk":      {foreign, "join-resource", hidesLoss},
		"ordinary, an empty disk":      {"c: join-resource r /dev/empty", "join-resource", fires},
		"ordinary, a former disk":      {"b: down r;b: leave-resource r;b: join-resource r /dev/lv", "join-resource", fires},
		"ordinary, a new resource":     {"c: create-resource web /dev/disk web 72K", "create-resource", fires},
		"ordinary, a failover":         {"write r 0 1;sleep 2s;stop a;b: failover r", "failover", fires},
		"ordinary, a healthy resource": {"sleep 1s;b: invalidate r", "invalidate", fires},
	} {
		rule, _, _ := strings.Cut(name, ",")
		cases.run(name, func(t *testing.T) {
			s := &scenario{seed: 1, nodes: 3, members: 2, steps: strings.Split(c.steps, ";")}
			if r := s.play(t, options{}); len(r.found) > 0 {
				t.Fatalf("without the mistake: %.1200v", r.found[0])
			}
			m := newModel(s)
			m.misanswer = func(line []string, run marsadm) (int, string) {
				if line[0] != c.verb {
					return run(line)
				}
				return c.mutant(line, run)
			}
			if r := s.play(t, options{model: m}); !r.has(rule) {
				t.Errorf("findings %.600v, want %s", r.found, rule)
			}
		})
	}
}
