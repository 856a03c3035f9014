package e2e

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"mars/internal/nbdclient"
	"mars/internal/testkit/testutil"
)

// TestReleasedVolumesAndPast: a released version stores a resource in pools, with a further volume, snapshots, a mark and
// a past. Its daemons are killed, and today's version takes over on one node after the other. It opens all of that with
// the same content.
func TestReleasedVolumesAndPast(t *testing.T) {
	testutil.Long(t)
	for _, version := range released[len(olderReleases):] {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			c := NewCluster(t, 2, Apart(), WithArgs(fastArgs...))
			a, b := c.Nodes[0], c.Nodes[1]
			for _, n := range c.Nodes {
				n.Bin = releasedBin(t, version)
				n.offerPool("limit=1G")
			}
			c.form()
			a.WaitFor("knows both pools", func() bool {
				return a.Link("actual-hosta/pool-fast") != "" && a.Link("actual-hostb/pool-fast") != "" && a.Link("actual-hostb/time") != ""
			})
			put := func(device string, pattern byte) {
				t.Helper()
				client := a.dial(device)
				defer client.Close()
				if err := client.Write(t.Context(), bytes.Repeat([]byte{pattern}, mib), 0); err != nil {
					t.Fatal(err)
				}
				if err := client.Flush(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			has := func(n *Node, patterns map[string]byte) {
				t.Helper()
				for device, pattern := range patterns {
					n.WaitFor("serves "+device, func() bool { return n.servesDevice(device) })
					same(t, device+" on "+n.Name, n.content(device), bytes.Repeat([]byte{pattern}, mib))
				}
			}

			a.Adm("create-resource", "r0", "--size=1M", "--on=hosta,hostb")
			a.Adm("add-volume", "r0", "wal", "--size=1M")
			b.WaitFor("has both volumes", func() bool { return len(b.poolDisks()) == 2 && b.View("lacking-volumes", "r0") == "" })
			b.WaitView("is-consistent", "1")
			b.Adm("set-retention", "r0", "1h")
			b.WaitFor("keeps its past", func() bool { return strings.Contains(b.Adm("timeline", "r0", "--json"), `"growing": true`) })
			put("r0", 1)
			put("r0.wal", 2)
			a.Adm("mark", "r0", "one")
			a.Adm("snapshot", "r0", "kept")
			a.Adm("snapshot", "r0", "changed", "--writable")
			put("r0@changed", 7)
			put("r0", 3)
			put("r0.wal", 4)
			Settle(a, b)
			moment := time.Now().UTC().Format(time.RFC3339Nano)
			a.rotate()
			put("r0", 5)
			put("r0.wal", 6)
			a.Adm("verify", "r0")

			upgrade := func(n *Node) {
				n.Kill()
				n.Bin = bin
				n.Start()
			}
			upgrade(b)
			put("r0", 8)
			Settle(a, b)
			upgrade(a)
			has(a, map[string]byte{"r0": 8, "r0.wal": 6, "r0@kept": 1, "r0.wal@kept": 2, "r0@changed": 7})
			b.Adm("snapshot", "r0", "marked", "--at=one")
			b.Adm("snapshot", "r0", "timed", "--at="+moment)
			has(b, map[string]byte{"r0@marked": 1, "r0.wal@marked": 2, "r0@timed": 3, "r0.wal@timed": 4})
			a.Adm("verify", "r0")
			a.Adm("rewind", "r0", "--to=one")
			b.Primary()
			has(b, map[string]byte{"r0": 1, "r0.wal": 2})
		})
	}
}

// servesDevice reports whether a client can connect to a device.
func (n *Node) servesDevice(device string) bool {
	client, err := nbdclient.Dial(n.t.Context(), nbdclient.Options{Network: "unix", Address: n.Socket(device), Export: device})
	return err == nil && client.Close() == nil
}
