//go:build e2e

package replication

import (
	"testing"

	"mars/e2e/internal/postgres"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/packetpath"
)

// TestDistantPostgreSQL: a replica joins over the long line while pgbench runs. The primary dies with transactions
// that the replica lacks. It rejoins while pgbench runs on the new primary, and verify finds the copies equal.
func TestDistantPostgreSQL(t *testing.T) {
	c, p := postgres.NewPair(t, "r0", "r0.wal", twoSites)
	a, b := c.Nodes[0], c.Nodes[1]
	a.CreateResource(a.Disk("data", postgres.DataSize))
	a.Adm("add-volume", "r0", "wal", a.Disk("wal", postgres.WALSize))
	a.Adm("attach-fuse", "r0")
	p.Create(a)
	// follows waits until the secondary is consistent and has new transactions. It returns the number of all.
	follows := func(primary, secondary *rig.Node) int {
		secondary.WaitView("is-consistent", "1")
		count := p.Commit(20)
		primary.Adm("consistent", "r0", "--", "true") // moves the position of the primary past these transactions
		rig.Replicates(primary, secondary, "r0")
		return count
	}

	p.StartLoad()
	c.Packets.Set(wan)
	b.Adm("join-resource", "r0", b.Disk("data", postgres.DataSize), "wal="+b.Disk("wal", postgres.WALSize))
	replicated := follows(a, b)
	b.Adm("attach-fuse", "r0")

	c.Packets.Isolate(packetpath.East)
	committed := p.Commit(100)
	a.Kill()
	p.Abort()
	b.Failover("", "r0", "--force")
	if found, damage := p.RecoverOn(b); damage != "" || found < replicated || found >= committed {
		t.Fatalf("%d transactions after the failover, want at least %d and fewer than %d; %s", found, replicated, committed, damage)
	}

	p.StartLoad()
	p.Commit(100)
	c.Packets.Resume()
	a.Start()
	a.WaitView("get-primary", b.Name)
	a.WaitView("is-primary", "0")
	a.Adm("invalidate", "r0", "--yes")
	follows(b, a)
	b.Adm("verify", "r0")
	p.Commit(20)
}
