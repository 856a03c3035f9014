//go:build e2e

package replication

import (
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/faultnet"
	"mars/internal/testkit/packetpath"
)

// distantPair is two nodes at the ends of a line. Each has its copy of r0 in the file "disk".
type distantPair struct {
	*rig.Cluster
	a, b *rig.Node
}

// newDistantPair starts a parallel test with the proxy that counts round trips.
func newDistantPair(t *testing.T) distantPair { return startPair(t, rig.WithPath()) }

// twoSites is a line of packets, with a in the east and b in the west.
var twoSites = rig.AtSites(packetpath.East, packetpath.West)

// wan is a line between continents.
var wan = packetpath.Shape{RoundTrip: packetpath.Distant, Rate: 100 * packetpath.Mbit}

// startPair starts a parallel test. prepare can change the nodes before they start.
func startPair(t *testing.T, line rig.Option, prepare ...func(distantPair)) distantPair {
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.Apart(), line, rig.WithArgs("--retry-max=500ms", "--writeback-age=300ms"))
	p := distantPair{c, c.Nodes[0], c.Nodes[1]}
	for _, f := range prepare {
		f(p)
	}
	c.Form()
	return p
}

// join lets b join over the long line, and returns the traffic from the end of the command until b is consistent.
func (p distantPair) join(disk string) faultnet.Traffic {
	return p.OverDistance(0, func() {
		p.b.Adm("join-resource", "r0", disk)
		p.Line.Reset()
		p.b.WaitView("is-consistent", "1")
	})
}

// carried returns the bytes on the line of packets, in both directions.
func (p distantPair) carried() int64 {
	return p.Packets.Carried(packetpath.East, packetpath.West).Bytes + p.Packets.Carried(packetpath.West, packetpath.East).Bytes
}

// failOver makes b primary by force, and lets it write. a returns with writes that b lacks. All writes are scattered.
func (p distantPair) failOver(lost, missed int) {
	a, b := p.a, p.b
	rig.Settle(a, b)
	b.PauseFetch()
	a.WriteScattered(lost, 'a')
	a.Adm("consistent", "r0", "--", "true") // the lost writes reach the disk
	a.Kill()
	b.TakeOver()
	b.Adm("wait-resource", "r0", "is-device")
	b.WriteScattered(missed/2, 'b')
	b.Adm("log-rotate", "r0")
	b.WriteScattered(missed/2, 'c')
	b.Adm("consistent", "r0", "--", "true")
	a.Start()
	a.WaitView("get-primary", b.Name)
	a.WaitView("is-primary", "0")
	a.WaitView("is-split-brain", "1")
}

// rejoin invalidates a over the long line, and returns the traffic from the end of the command until a has all writes.
func (p distantPair) rejoin() faultnet.Traffic {
	return p.OverDistance(0, func() {
		p.a.Adm("invalidate", "r0", "--yes")
		p.Line.Reset()
		rig.Settle(p.b, p.a)
		p.a.WaitView("is-consistent", "1")
	})
}

// wantEqual compares the disks when both have all writes.
func (p distantPair) wantEqual(primary, secondary *rig.Node) {
	p.T.Helper()
	primary.Adm("consistent", "r0", "--", "true")
	rig.Settle(primary, secondary)
	rig.SameDisks(p.T, primary.Path("disk"), secondary.Path("disk"))
}
