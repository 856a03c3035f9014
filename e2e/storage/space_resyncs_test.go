package storage

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// Twenty resources of a node need a resync at once. Each fits alone, and together they need five times its /mars. All
// finish without a command, and the space for logs never runs short.
func TestManyResyncsShareSmallMars(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const (
		count = 20
		mars  = 32 * rig.MiB
		size  = 5 * mars / count
	)
	c := rig.NewCluster(t, 2, rig.WithMars(8*mars, mars), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	var names []string
	disks := make(map[string][2]string)
	for i := range count {
		r := fmt.Sprint("r", i)
		names = append(names, r)
		disks[r] = [2]string{a.RandomDisk(r, size), b.Disk(r, size)}
		a.Adm("create-resource", r, disks[r][0])
		a.Adm("set-auto-resync", r, "on")
		b.Adm("join-resource", r, disks[r][1])
	}
	link := func(n *rig.Node, r, name string) string { return n.Link("resource-" + r + "/" + name) }
	awaitEqual := func(r string) {
		b.WaitFor("is up to date in "+r, func() bool {
			return link(b, r, "replay-"+b.Name) == link(a, r, "replay-"+a.Name) && b.View("is-consistent", r) == "1"
		})
		rig.SameDisks(t, disks[r][0], disks[r][1])
	}
	for _, r := range names {
		awaitEqual(r)
	}

	// Emergency mode on the primary makes the replicas outdated.
	b.Stop()
	awaitEmergency := func(r, want string) {
		a.WaitFor("has is-emergency "+want, func() bool { return link(a, r, "actual-"+a.Name+"/is-emergency") == want })
	}
	for _, r := range names {
		a.Adm("set-emergency-limit", r, "100")
		awaitEmergency(r, "1")
		a.FillDevice(r, size, 'N')
		a.Adm("set-emergency-limit", r, "0")
	}
	for _, r := range names {
		awaitEmergency(r, "0")
	}

	b.Start()
	b.WaitFor("tells what waits", func() bool {
		out, _, _ := b.Try("why", "r9") // the last name
		return strings.Contains(out, "waits for other resources there: it needs up to 8")
	})
	slices.Sort(names) // the order of the queue, so that no wait spans several resyncs
	for _, r := range names {
		awaitEqual(r)
	}
	for _, sign := range []string{"space on the file system of the logs", "pauses to keep its pre-resync snapshot"} {
		if strings.Contains(b.Log(), sign) {
			t.Errorf("%s has logged %q", b.Name, sign)
		}
	}
}
