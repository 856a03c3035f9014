//go:build e2e

package advice

import (
	"os"
	"testing"

	"mars/e2e/internal/rig"
)

// TestAdviceSnapshots follows the advice for snapshots that have ended or lack their socket, and for a failed rehearsal.
func TestAdviceSnapshots(t *testing.T) {
	c, a, b := advisedPair(t, 4*rig.MiB)
	repair(t, c, []trouble{
		{"file removed", func() {
			b.Adm("snapshot", "r0", "lost")
			b.Stop()
			b.Hand("rm resource-r0/local-hostb/snapshot-*.old")
			b.Start()
		}, a, []string{"snapshot-ended"}},
		{"socket in the way", func() {
			b.Adm("snapshot", "r0", "kept")
			b.Stop()
			if err := os.Mkdir(b.Socket("r0@kept"), 0o700); err != nil {
				t.Fatal(err)
			}
			c.Cure = func() { os.Remove(b.Socket("r0@kept")) }
			b.Start()
		}, a, []string{"snapshot-not-exported"}},
		{"failed rehearsal", func() { b.Try("rehearse", "r0", "--", "false") }, a, []string{"rehearsal-failed"}},
	})
}
