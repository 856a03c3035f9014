//go:build e2e

package advice

import (
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
)

// TestAdviceDrills follows the advice for a drill that has failed, and for one that is overdue, after the repair of
// their causes.
func TestAdviceDrills(t *testing.T) {
	const size = 16 * rig.MiB
	rig.NeedBlockLayer(t, "nbdfuse", "mkfs.ext4", "e2fsck", "wipefs", "mount")
	c, a, b := advisedPair(t, size, "--allow-services=/srv/r0")
	a.RestartWithDevices()
	b.RestartWithDevices()
	t.Cleanup(func() { rig.ClearFuse(a) })
	follow := func(condition string, repair func()) {
		t.Helper()
		var action string
		operator.Finds(a, condition, func(advice operator.Advice) bool {
			action = advice.Next
			return true
		})
		repair()
		operator.Do(c, a, action)
		operator.IsFine(c)
	}

	a.Adm("set-rehearse", "r0", "7d")
	b.WaitFor("fails the drill", func() bool {
		_, said, code := b.Try("rehearse", "r0")
		return code == 1 && strings.Contains(said, "nothing to test")
	})
	follow("drill-failed", func() {
		a.Adm("attach-fuse", "r0")
		rig.Tool(t, "mkfs.ext4", "-qF", a.Path("dev/r0"))
		a.Adm("set-filesystem", "r0", "ext4")
		a.Adm("wait-cluster")
		rig.Settle(a, b)
	})

	b.Adm("pause-replay", "r0")
	a.Adm("set-rehearse", "r0", "3s")
	follow("drill-overdue", func() { b.Adm("resume-replay", "r0") })
	a.Adm("set-rehearse", "r0", "off")
}
