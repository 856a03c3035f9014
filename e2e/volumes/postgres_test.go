//go:build e2e

package volumes

import (
	"testing"

	"mars/e2e/internal/postgres"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// The rates of the line: during the load, and just before it is cut.
const (
	pgLine     = "16mbit"
	pgSlowLine = "2mbit"
)

// TestVolumesPostgreSQL: PostgreSQL has its data and its WAL on two volumes of one resource. The primary is killed while
// the secondary lacks transactions of pgbench. After each failover the database recovers, passes pg_amcheck, and has
// consistent balances and all transactions that were replicated.
func TestVolumesPostgreSQL(t *testing.T) {
	failovers := testutil.ByTier(0, 4, 20)
	c, p := postgres.NewPair(t, "db", "db.wal", rig.WithNetwork())
	a, b, rng := c.Nodes[0], c.Nodes[1], rig.Seeded(t)
	a.Adm("create-resource", "db", a.Disk("data", postgres.DataSize))
	a.Adm("wait-resource", "db", "is-device")
	a.Adm("add-volume", "db", "wal", a.Disk("wal", postgres.WALSize))
	a.Adm("attach-fuse", "db")
	p.Create(a)
	b.Adm("join-resource", "db", b.Disk("data", postgres.DataSize), "wal="+b.Disk("wal", postgres.WALSize))
	b.Adm("attach-fuse", "db")
	lossy := 0
	rounds := rig.Repeat(t, failovers, func(i int) {
		b.WaitFor("is consistent", func() bool { return b.View("is-consistent", "db") == "1" })
		c.Rate(b, pgLine)
		p.StartLoad()
		replicated := p.Commit(20)
		a.Adm("consistent", "db", "--", "true") // moves the position of the primary past these transactions
		rig.Replicates(a, b, "db")
		c.Rate(b, pgSlowLine)
		p.Commit(20 + rng.IntN(100))
		c.Isolate(a) // a slow line alone does not make the secondary lag on each machine
		committed := p.Commit(20)
		a.Kill()
		p.Abort()

		b.Failover("", "db", "--force")
		found, damage := p.RecoverOn(b)
		if damage != "" || found < replicated {
			t.Fatalf("failover %d: %d transactions, want at least %d; %s", i+1, found, replicated, damage)
		}
		t.Logf("failover %d to %s: %d of at least %d transactions", i+1, b.Name, found, committed)
		if found < committed {
			lossy++
		}
		c.Heal()
		c.Rate(b, "")
		a.Start()
		a.WaitFor("knows the new primary", func() bool { return a.View("get-primary", "db") == b.Name })
		a.Adm("invalidate", "db", "--force")
		a, b = b, a
	})
	if lossy < rounds/2 {
		t.Errorf("only %d of %d failovers have lost transactions: the line is too fast for this test", lossy, rounds)
	}
}

// TestDrillOfVolumes: the shipped script starts a copy of a database beside the real one, and leaves
// the real WAL alone. Without the mount point of the WAL, the script refuses that database.
func TestDrillOfVolumes(t *testing.T) {
	c, p := postgres.NewPair(t, "db", "db.wal", rig.WithNetwork())
	a := c.Nodes[0]
	a.Adm("create-resource", "db", a.Disk("data", postgres.DataSize))
	a.Adm("add-volume", "db", "wal", a.Disk("wal", postgres.WALSize))
	a.Adm("attach-fuse", "db")
	p.Create(a)
	const onlyInCopy = "only_in_the_copy"
	const write = `pg_amcheck --all --install-missing --heapallindexed && psql -Xc "create table $0 (n int)" && grep -rl "$0" "$PGDATA/pg_wal/"`
	rehearse := []string{"rehearse", "db", "--", postgres.SnapshotScript(t), p.Data, p.Dir + "/data"}
	a.Adm(append(rehearse, "wal="+p.Dir+"/wal", "--", "sh", "-c", write, onlyInCopy)...)
	if files, _ := rig.TryTool(t, "grep", "-rl", onlyInCopy, p.Dir+"/wal"); files != "" {
		t.Errorf("the copy has written to %s", files)
	}
	rig.WantSaid(a, 128, "these paths lead out of the snapshot", rehearse...)
	p.Query("checkpoint")
}

// TestSeparateResourcesPostgreSQL is the negative control of TestVolumesPostgreSQL: data and WAL are two resources, and
// that of the WAL lags. The database does not survive the first failover.
func TestSeparateResourcesPostgreSQL(t *testing.T) {
	c, p := postgres.NewPair(t, "db", "wal", rig.WithNetwork())
	a, b := c.Nodes[0], c.Nodes[1]
	sizes := map[string]int64{"db": postgres.DataSize, "wal": postgres.WALSize}
	for res, size := range sizes {
		a.Adm("create-resource", res, a.Disk(res, size))
		a.Adm("attach-fuse", res)
	}
	p.Create(a)
	for res, size := range sizes {
		b.Adm("join-resource", res, b.Disk(res, size))
		b.Adm("attach-fuse", res)
		b.WaitFor("is consistent", func() bool { return b.View("is-consistent", res) == "1" })
	}
	c.Rate(b, pgLine)
	p.StartLoad()
	p.Commit(20)
	b.PauseFetchOf("wal")
	p.Commit(20)
	p.Query("checkpoint")
	a.Adm("consistent", "db", "--", "true")
	rig.Replicates(a, b, "db")
	a.Kill()
	c.Isolate(a)
	p.Abort()

	b.Adm("resume-fetch", "wal")
	for res := range sizes {
		b.Failover("", res, "--force")
	}
	_, damage := p.RecoverOn(b)
	if damage == "" {
		t.Fatal("the database is sound, although its WAL is older than its data")
	}
	t.Log(damage)
}
