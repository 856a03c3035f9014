package e2e

import (
	"fmt"
	"slices"
	"testing"
)

// TestAdviceTrust follows the advice for keys, refused links, too many links and a protected past.
func TestAdviceTrust(t *testing.T) {
	c, a, b := advisedPair(t, mib, "--max-links=2000")
	c.mend(t, []trouble{
		{"lost key", func() {
			b.Stop()
			b.hand("rm %s", b.keyFile())
			b.Start()
			c.verify = func() { writeAt(t, a, 0, 'K'); b.serves("K"); a.serves("K") }
		}, a, []string{"key-differs"}},
		{"link of another node", func() { b.spoilLink("resource-r0/userspace/systemd-status-start-hosta", "1") }, a, []string{"links-refused"}},
		{"many tombstones", func() {
			for i := range 500 {
				b.spoilLink(fmt.Sprint("userspace/n", i), ".deleted")
			}
			c.cure = func() {
				for _, n := range c.Nodes {
					n.Adm("--force", "--window=0", "link-purge-all", "all")
					n.hand("rm -f userspace/n*")
				}
			}
		}, a, []string{"many-links"}},
		{"protected member is designated", func() {
			b.Adm("set-retention", "r0", "1h")
			b.Adm("set-protection", "r0", "on")
			a.spoilLink("resource-r0/primary", "hostb")
			c.verify = func() { b.serves("K"); a.serves("K") }
		}, b, []string{"protection-holds"}},
	})
	a.Adm("set-key", "hostb", "none")
	b.finds("own-key-revoked", nil)
	a.finds("key-revoked", func(p advice) bool { c.do(a, p.Next); return true })
	a.WaitFor("has removed hostb", func() bool {
		return a.Res("data-hostb") == "" && !slices.ContainsFunc(a.problems(), func(p advice) bool { return p.Condition == "key-revoked" })
	})
}
