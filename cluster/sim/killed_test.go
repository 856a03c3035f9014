package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// TestKilledCommands: if marsadm is killed before any of its changes, the repeated command completes the operation, and
// the opposite one cancels it. The short tier tries one change of some commands, and the tier all every seventh of
// each. The tier soak tries each one, with and without a pause in which marsd acts.
func TestKilledCommands(t *testing.T) {
	const (
		deleted  = "must a: delete-resource r --force;sleep 1s;"
		inPools  = "a: create-resource r --size 72K --on a,b"
		pooled   = deleted + "must " + inPools + ";write r 0 2;"
		snapshot = "must b: snapshot r s;"
	)
	cases := newCases(t, "repeat-create", "cancel-join-in-pool", "repeat-leave", "cancel-delete", "repeat-move")
	for _, c := range []struct {
		name, before, line string
		sample             int
	}{
		{"create", deleted, "a: create-resource r /dev/new r 72K", 16},
		{"create-in-pools", deleted, inPools, 3},
		{"join", "", "c: join-resource r /dev/new", 14},
		{"join-in-pool", "", "c: join-resource r --pool default", 4},
		{"leave", "must b: down r;", "b: leave-resource r", 4},
		{"leave-pool", pooled + "must b: down r;", "b: leave-resource r", 3},
		{"delete", "", "a: delete-resource r --force", 3},
		{"delete-in-pools", pooled, "a: delete-resource r", 6},
		{"move", pooled + snapshot, "a: move r b c", 20},
		{"move-primary", "", "b: move r a c", 20},
	} {
		for _, then := range []string{"repeat", "cancel"} {
			if then == "cancel" && !slices.Contains(cancellable, strings.Fields(c.line)[1]) {
				continue
			}
			cases.run(then+"-"+c.name, func(t *testing.T) {
				try := func(at, turn int) bool {
					return playKill(t, fmt.Sprintf("write r 0 2;%s%s-at %d %ds %s;write r 1 2", c.before, then, at, turn%2*3, c.line))
				}
				if testutil.Short() {
					try(c.sample, c.sample)
					return
				}
				stride := testutil.ByTier(7, 7, 1)
				for at := 1 + (c.sample-1)%stride; try(at, at); at += stride {
					if testutil.CurrentTier() == testutil.TierSoak {
						try(at, at+1)
					}
				}
			})
		}
	}
}

// playKill plays steps, and reports whether a command was killed in them.
func playKill(t *testing.T, steps string) (killed bool) {
	s := &scenario{seed: lifeSeeds, nodes: 3, members: 2, steps: strings.Split(steps, ";"), allValid: true}
	m := newModel(s)
	if r := s.play(t, options{model: m}); len(r.found) > 0 {
		t.Errorf("%v%.1200v", s, r.found[0])
	}
	return slices.ContainsFunc(m.w.nodes, func(n *node) bool { return n.kills.Load() > 0 })
}
