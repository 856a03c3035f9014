package advice

import (
	"testing"

	"mars/e2e/internal/rig"
)

// TestAdviceArchive follows the advice for a target that is away or has lost objects, and for an archive that cannot begin.
func TestAdviceArchive(t *testing.T) {
	c, a, b := advisedPair(t, 4*rig.MiB)
	target := b.Path("archive")
	set := func() { b.Adm("set-archive", "r0", target, "7d", "--interval=1s") }
	takeAway := func() {
		rig.Tool(t, "mv", target, target+".away")
		c.Cure = func() { rig.Tool(t, "mv", target+".away", target) }
	}
	set()
	b.Adm("archive", "wait", "r0")
	mend(t, c, []trouble{
		{"target away", func() {
			takeAway()
			overwriteWithNoise(a, rig.MiB)
		}, a, []string{"archive-failing", "archive-behind"}},
		{"image removed", func() {
			b.Hand("rm %s/*/*/*.day.*", target)
			b.Adm("archive", "wait", "r0")
			c.Cure = set
		}, a, []string{"archive-gap"}},
		{"away before the first image", func() {
			target += "2"
			b.Adm("detach", "r0")
			set()
			takeAway()
			b.Adm("attach", "r0")
		}, a, []string{"archive-behind"}},
	})
}
