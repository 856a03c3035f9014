//go:build e2e

package advice

import (
	"fmt"
	"slices"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
)

// TestAdviceTrust follows the advice for keys, refused links, too many links and a protected past.
func TestAdviceTrust(t *testing.T) {
	c, a, b := advisedPair(t, rig.MiB, "--max-links=2000")
	repair(t, c, []trouble{
		{"lost key", func() {
			b.Stop()
			b.Hand("rm %s", b.KeyFile())
			b.Start()
			c.Verify = func() { rig.WriteAt(t, a, 0, 'K'); b.Serves("K"); a.Serves("K") }
		}, a, []string{"key-differs"}},
		{"link of another node", func() { b.SpoilLink("resource-r0/userspace/systemd-status-start-hosta", "1") }, a, []string{"links-refused"}},
		{"many tombstones", func() {
			for i := range 500 {
				b.SpoilLink(fmt.Sprint("userspace/n", i), ".deleted")
			}
			c.Cure = func() {
				for _, n := range c.Nodes {
					n.Adm("--force", "--window=0", "link-purge-all", "all")
					n.Hand("rm -f userspace/n*")
				}
			}
		}, a, []string{"many-links"}},
		{"protected member is designated", func() {
			b.Adm("set-retention", "r0", "1h")
			b.Adm("set-protection", "r0", "on")
			a.SpoilLink("resource-r0/primary", "hostb")
			c.Verify = func() { b.Serves("K"); a.Serves("K") }
		}, b, []string{"protection-holds"}},
	})
	a.Adm("set-key", "hostb", "none")
	operator.Finds(b, "own-key-revoked", nil)
	operator.Finds(a, "key-revoked", func(p operator.Advice) bool { operator.Do(c, a, p.Next); return true })
	a.WaitFor("has removed hostb", func() bool {
		return a.Res("data-hostb") == "" && !slices.ContainsFunc(operator.Problems(a), func(p operator.Advice) bool { return p.Condition == "key-revoked" })
	})
}
