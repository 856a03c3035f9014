package sim

import (
	"fmt"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// TestKilledMove kills a move or its cancellation before one of its changes. Then each direction has to work on another
// node, and has to leave a replica that follows the device.
func TestKilledMove(t *testing.T) {
	testutil.Long(t)
	const copied = "must a: move r b c --no-wait;catches-up c;"
	for name, c := range map[string]struct{ before, killed string }{
		"secondary":    {"", "b c"},
		"primary":      {"must b: primary r;", "b c"},
		"cancellation": {copied, "c b"},
	} {
		for _, next := range []string{"b c", "c b"} {
			t.Run(name+" then "+next, func(t *testing.T) {
				once(t)
				t.Parallel()
				const inPool = "must b: down r;must b: leave-resource r;must b: join-resource r --pool default;catches-up b;must b: snapshot r s;"
				stride := testutil.ByTier(9, 9, 1)
				for at, killed := stride, true; killed && !t.Failed(); at += stride {
					t.Log("killed at change", at)
					killed = playKilledMove(t, fmt.Sprintf("%s%swrite r 0 2;kill-at %d a: move r %s;sleep 1s;must b: move r %s;write r 2 2;catches-up %s;members 2",
						inPool, c.before, at, c.killed, next, next[2:]))
				}
			})
		}
	}
}

// playKilledMove plays steps, and reports whether a command on the first node was killed.
func playKilledMove(t *testing.T, steps string) (killed bool) {
	s, log := &scenario{seed: 1, nodes: 3, members: 2, steps: strings.Split(steps, ";")}, &record{}
	m := newModel(s)
	if r := s.play(t, options{model: m, log: log}); len(r.found) > 0 {
		t.Errorf("%.1200v\n%vwhat happened: %s", r.found[0], s, log.save(strings.ReplaceAll(t.Name(), "/", "-")))
	}
	return m.w.nodes[0].kills.Load() > 0
}
