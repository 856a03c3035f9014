package remote

import (
	"regexp"
	"testing"

	"mars/e2e/internal/postgres"
	"mars/e2e/internal/rig"
)

// TestLiveHandoverPostgreSQL: PostgreSQL under pgbench sees no error while the role moves under its two file systems.
// Afterwards the copies are equal, and the other node has a sound database with all transactions.
func TestLiveHandoverPostgreSQL(t *testing.T) {
	c, p := postgres.NewPair(t, "db", "db.wal")
	a, b := c.Nodes[0], c.Nodes[1]
	a.Adm("create-resource", "db", a.Disk("data", postgres.DataSize))
	a.Adm("wait-resource", "db", "is-device")
	a.Adm("add-volume", "db", "wal", a.Disk("wal", postgres.WALSize))
	a.Adm("attach-fuse", "db")
	p.Create(a)
	b.Adm("join-resource", "--watch", "db", b.Disk("data", postgres.DataSize), "wal="+b.Disk("wal", postgres.WALSize))
	p.StartLoad()
	committed := p.Commit(20)
	rig.Repeat(t, 10, func(i int) {
		next := c.Nodes[(i+1)%2]
		rig.WantSaid(next, 0, next.Name+" is primary", "primary", "db", "--live", anyPause)
		committed = p.Commit(20)
	})
	trouble := regexp.MustCompile(`(?i)(warning|error|fatal|panic):`)
	for _, program := range []string{"postgres", "pgbench"} {
		if log := rig.ReadFile(t, p.Dir+"/"+program+".log"); trouble.Match(log) {
			t.Errorf("%s reports an error:\n%s", program, log)
		}
	}
	p.Abort()
	a.Adm("close-device", "db")
	b.Adm("primary", "db")
	rig.WantSaid(b, rig.VerifyEqual, "", "verify", "db")
	b.Adm("attach-fuse", "db")
	if found, damage := p.RecoverOn(b); damage != "" || found < committed {
		t.Errorf("%d transactions, want at least %d; %s", found, committed, damage)
	}
}
