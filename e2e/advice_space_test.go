package e2e

import (
	"os"
	"testing"

	"mars/internal/testkit/testutil"
)

// TestAdviceSpace follows the advice for full file systems under /mars.
func TestAdviceSpace(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 2, WithMars(64*mib, 64*mib), WithArgs(append([]string{"--space-reserve", "2M,2M,2M,2M"}, fastArgs...)...))
	a, b := c.Nodes[0], c.Nodes[1]
	c.serveWeb()
	replicate(a, b, 16*mib)
	// fills writes a file that leaves the given number of free bytes. It is removed when the advice is to look for it.
	fills := func(n *Node, left int64) {
		f := &fill{n: n}
		c.cure = func() {
			if err := os.Remove(f.path()); err != nil {
				t.Error(err)
			}
		}
		f.set(64*mib - left)
	}
	const limits = "--check-free=40M:1M"
	fills(a, 35*mib)
	list := a.problems(limits)
	if len(list) != 1 || list[0].Condition != "space-free" {
		t.Fatalf("why %s finds %+v, want space-free", limits, list)
	}
	c.do(a, list[0].Next)
	if list = a.problems(limits); len(list) > 0 {
		t.Errorf("after following the advice why finds %+v, want no problem", list)
	}
	c.mend(t, []trouble{
		{"another program fills /mars", func() { fills(a, 15*mib) }, a, []string{"space-used"}},
		{"/mars nearly full", func() { fills(a, 5*mib) }, a, []string{"emergency-level"}},
		{"/mars of the secondary full", func() { fills(b, 3*mib) }, a, []string{"replica-full"}},
		{"logs kept for a member", func() {
			b.Adm("pause-replay", "r0")
			for range 12 {
				writeRandom(t, a, 4*mib)
			}
		}, a, []string{"space-used"}},
	})
}
