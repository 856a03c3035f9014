//go:build e2e

package membership

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/format/value"
	"mars/internal/sys/linux"
	"mars/internal/testkit/testutil"
	"mars/symlinktree"
)

// TestDowntimeIsNoSilence: a node was down for more than half a window, and a command begins together with its start.
// No healthy peer counts as dead, whichever node was down.
func TestDowntimeIsNoSilence(t *testing.T) {
	cl, a, b, _ := rig.AdvisedThree(t)
	const window = "--window=12"
	const grace = 3 * time.Second // for which a command waits for a peer that seems to be down
	restart := func(n *rig.Node, stop func()) {
		stop()
		testutil.WaitFor(t, rig.WaitLimit, n.Name+" has been down for more than half a window", func() bool {
			last, err := value.ParseStamp(n.Link("actual-" + n.Name + "/time"))
			return err == nil && time.Since(last.Time()) > 7*time.Second
		})
		n.StartNoWait()
	}
	for _, c := range []struct {
		down *rig.Node
		stop func()
	}{{b, b.Kill}, {b, b.Stop}, {a, a.Kill}, {a, a.Stop}} {
		for _, command := range [][]string{{"wait-cluster", window}, {"invalidate", "r0", window}} {
			restart(c.down, c.stop)
			// A command waits for the marsd of its own node only if that marsd has locked the tree within a second.
			testutil.WaitFor(t, rig.WaitLimit, "marsd of "+b.Name+" has locked its tree", func() bool {
				_, locked := linux.LockHolder(filepath.Join(b.Root(), symlinktree.DaemonLock))
				return locked
			})
			began := time.Now()
			_, errs, code := b.Try(command...)
			silent := strings.Contains(errs, "does not answer")
			if c.down == b {
				silent = strings.Contains(errs, "marsd runs on "+b.Name+", but")
			}
			lateStart := time.Since(began) >= grace // on a busy machine that marsd really has not answered
			if (silent && !lateStart) || (!silent && (code != 0 || strings.Contains(errs, "does not answer"))) {
				t.Errorf("%v on %s at the start of %s: exit code %d: %s", command, b.Name, c.down.Name, code, errs)
			}
			operator.IsFine(cl)
		}
	}
}
