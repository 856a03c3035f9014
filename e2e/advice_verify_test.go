package e2e

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// TestAdviceVerify follows the advice for copies that differ, are unreadable, or are overdue.
func TestAdviceVerify(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size, bad = 2 * mib, mib + 512
	c := NewCluster(t, 3, WithArgs(fastArgs...))
	a, b, third := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	c.serveWeb()
	sick, spoil := newBadSectorDisk(third, size, bad)
	disks := map[*Node]string{a: a.RandomDisk("disk", size), b: b.Disk("disk", size), third: sick.backing}
	image := readFile(t, disks[a])
	a.CreateResource(disks[a])
	b.JoinResource(disks[b])
	third.JoinResource(sick.path)
	compare := func() {
		if out, errs, code := a.Try("verify", "r0"); code != verifyDifferent {
			t.Errorf("verify has the exit code %d:\n%s%s", code, out, errs)
		}
	}
	c.mend(t, []trouble{
		{"odd primary", func() { flipBit(t, disks[a], 77); compare() }, b, []string{"copy-differs"}},
		{"bad sector", func() { spoil(); compare() }, a, []string{"copy-unreadable"}},
		{"no majority", func() {
			flipBit(t, disks[b], 78)
			flipBit(t, disks[third], 79)
			compare()
		}, b, []string{"copies-differ"}},
		{"each verify is stopped", func() {
			a.WaitFor("finds the copies overdue", func() bool {
				a.spoilLink("resource-r0/verify", fmt.Sprint(time.Now().UnixNano(), ",stop,"))
				a.Adm("set-verify-interval", "r0", "20")
				return slices.ContainsFunc(a.problems(), func(p advice) bool { return p.Condition == "verify-overdue" })
			})
		}, a, []string{"verify-overdue"}},
	})
	equalDisks(t, image, a, disks)
}
