//go:build e2e

package released

import (
	"bytes"
	"cmp"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/testutil"
)

// TestReleasedFollowsLayoutRecords: a member of the previous release replays the log of today's primary, which has
// records of marks and layouts. It follows each change of the layout, and can take the role over and give it back.
func TestReleasedFollowsLayoutRecords(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a, b := pairWithPools(t, rig.Bin, rig.ReleasedBin(t, rig.PreviousRelease))
	hasDisks := func(n *rig.Node, count int) {
		n.WaitFor("has all volumes", func() bool { return len(n.PoolDisks()) == count && n.View("lacking-volumes", "r0") == "" })
		n.WaitView("is-consistent", "1")
	}
	a.Adm("create-resource", "r0", "--size=512K", "--on=hosta,hostb")
	a.Adm("resize", "r0", "1M")
	putPattern(a, "r0", 1)
	rig.Settle(a, b)
	a.Adm("add-volume", "r0", "wal", "--size=1M")
	hasDisks(b, 2)
	a.Adm("mark", "r0", "one")
	putPattern(a, "r0.wal", 2)
	a.Adm("verify", "r0")

	b.Primary()
	wantPatterns(b, map[string]byte{"r0": 1, "r0.wal": 2})
	b.Adm("add-volume", "r0", "index", "--size=1M")
	putPattern(b, "r0.index", 3)
	hasDisks(a, 3)
	rig.Settle(b, a)

	a.Primary()
	a.Adm("remove-volume", "r0", "wal")
	putPattern(a, "r0", 4)
	hasDisks(b, 2)
	a.Adm("verify", "r0")
	b.Primary()
	wantPatterns(b, map[string]byte{"r0": 4, "r0.index": 3})
}

// pairWithPools returns a cluster of two nodes with pools, which run the programs in the two directories.
func pairWithPools(t *testing.T, binA, binB string) (a, b *rig.Node) {
	c := rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(rig.FastArgs...))
	a, b = c.Nodes[0], c.Nodes[1]
	a.Bin, b.Bin = binA, binB
	a.OfferPool("limit=1G")
	b.OfferPool("limit=1G")
	c.Form()
	a.WaitFor("knows both pools", func() bool {
		return a.Link("actual-hosta/pool-fast") != "" && a.Link("actual-hostb/pool-fast") != "" && a.Link("actual-hostb/time") != ""
	})
	return a, b
}

// putPattern fills a device of 1 MiB with one byte, and flushes it.
func putPattern(n *rig.Node, device string, pattern byte) {
	n.T.Helper()
	client := n.Dial(device)
	defer client.Close()
	if err := cmp.Or(client.Write(n.T.Context(), bytes.Repeat([]byte{pattern}, rig.MiB), 0), client.Flush(n.T.Context())); err != nil {
		n.T.Fatal(err)
	}
}

// wantPatterns checks that devices have what putPattern has written.
func wantPatterns(n *rig.Node, patterns map[string]byte) {
	n.T.Helper()
	for device, pattern := range patterns {
		n.WaitFor("serves "+device, func() bool { return servesDevice(n, device) })
		rig.Same(n.T, device+" on "+n.Name, n.Content(device), bytes.Repeat([]byte{pattern}, rig.MiB))
	}
}

// servesDevice reports whether a client can connect to a device.
func servesDevice(n *rig.Node, device string) bool {
	client, err := nbdclient.Dial(n.T.Context(), nbdclient.Options{Network: "unix", Address: n.Socket(device), Export: device})
	return err == nil && client.Close() == nil
}
