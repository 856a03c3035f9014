//go:build e2e

package advice

import (
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestAdviceSyncMode takes the only replica away in mode sync. check warns, and is critical once a FLUSH waits. After
// the advised commands the FLUSH is answered.
func TestAdviceSyncMode(t *testing.T) {
	c, a, b := advisedPair(t, 4*rig.MiB)
	a.Adm("set-sync-mode", "r0", "sync", "1")
	// stall sends a FLUSH that hostb cannot confirm because of cause, and runs check on the nodes.
	stall := func(cause string, nodes ...*rig.Node) {
		for _, n := range nodes {
			operator.Finds(n, "flush-will-wait", func(p operator.Advice) bool { return p.Level == "WARNING" && strings.Contains(p.Text, cause) })
		}
		cl := a.Client()
		if err := cl.Write(t.Context(), make([]byte, 4096), 0); err != nil {
			t.Fatal(err)
		}
		answer := make(chan error, 1)
		go func() { answer <- cl.Flush(t.Context()) }()
		c.Verify = func() {
			defer cl.Close()
			testutil.WaitFor(t, rig.WaitLimit, "the FLUSH is answered", func() bool { return len(answer) > 0 })
			if err := <-answer; err != nil {
				t.Error(err)
			}
		}
		for _, n := range nodes {
			n.WaitFor("check is critical because "+cause, func() bool {
				out, _, code := n.Try("check", "r0")
				return code == 2 && strings.Contains(out, "CRITICAL: r0: applications on hosta wait for FLUSH, because sync mode sync,1 needs 1 other member, but "+cause)
			})
		}
	}
	waits := []string{"flush-waits"}
	repair(t, c, []trouble{
		{"paused", func() {
			b.PauseFetch()
			stall("fetching is paused on hostb", a, b)
		}, b, waits},
		{"down", func() { b.Adm("down", "r0"); stall("the disk of hostb is detached", a, b) }, a, waits},
		{"stopped", func() { b.Stop(); stall("marsd on hostb is stopped", a) }, a, waits},
		{"killed", func() { b.Kill(); stall("hostb is unreachable", a) }, a, waits},
		{"left", func() {
			b.Adm("down", "r0")
			b.Adm("leave-resource", "r0")
			stall("the resource has no other member", a)
		}, a, waits},
	})
}
