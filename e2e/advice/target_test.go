package advice

import (
	"testing"

	"mars/e2e/internal/rig"
)

// TestAdviceTargetDiffers: a node has set its target while the share was not mounted.
func TestAdviceTargetDiffers(t *testing.T) {
	c, a, b := advisedPair(t, 4*rig.MiB)
	target := a.Path("share")
	mend(t, c, []trouble{{"mount missing", func() {
		a.Adm("set-target", "t", target)
		b.Adm("wait-cluster")
		rig.Tool(t, "mv", target, target+".real")
		rig.WantSaid(b, 0, "another directory", "set-target", "t", target)
		b.Adm("set-archive-wish", "r0", "t", "7d")
		b.Adm("archive", "wait", "r0")
		c.Cure = func() {
			rig.Tool(t, "mv", target, target+".hidden")
			rig.Tool(t, "mv", target+".real", target)
		}
		c.Verify = func() {
			b.Adm("archive", "wait", "r0")
			a.Adm("restore", "t", a.Path("restored"))
		}
	}, a, []string{"target-differs"}}})
}
