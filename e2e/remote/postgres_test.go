//go:build e2e

package remote

import (
	"slices"
	"strings"
	"testing"

	"mars/e2e/internal/operator"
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
	p.WantNoTrouble()
	p.Abort()
	a.Adm("close-device", "db")
	b.Adm("primary", "db")
	rig.WantSaid(b, rig.VerifyEqual, "", "verify", "db")
	b.Adm("attach-fuse", "db")
	if found, damage := p.RecoverOn(b); damage != "" || found < committed {
		t.Errorf("%d transactions, want at least %d; %s", found, committed, damage)
	}
}

// TestPostgreSQLSurvivesDisk: the disk of the primary gives read errors, then hangs, and then fails for good, beside a
// replica that lags. The role moves, and the disk is replaced. No transaction fails, and the copies are equal.
func TestPostgreSQLSurvivesDisk(t *testing.T) {
	c, p := postgres.NewPair(t, "r0", "r0.wal")
	a, b := c.Nodes[0], c.Nodes[1]
	a.Stop()
	a.Args = append(slices.Clone(a.Args), "--disk-deadline=5s")
	a.Start()
	disk := rig.NewFlakyDisk(a, postgres.DataSize, "25%")
	a.CreateResource(disk.Path)
	a.Adm("add-volume", "r0", "wal", a.Disk("wal", postgres.WALSize))
	a.Adm("attach-fuse", "r0")
	p.Create(a)
	join := func(n *rig.Node) {
		n.Adm("join-resource", "--watch", "r0", n.Disk("data", postgres.DataSize), "wal="+n.Disk("wal", postgres.WALSize))
	}
	join(b)
	b.Adm("set-replay-delay", "r0", "3")
	p.StartLoad()
	lap := rig.Stopwatch(t)
	uncache := func(path string) {
		rig.Tool(t, "find", path, "-type", "f", "-size", "+500k", "-exec", "dd", "if={}", "iflag=nocache", "count=0", ";")
	}
	works := func(when string) {
		uncache(p.Data + "/base")
		p.Run("pg_amcheck", "--heapallindexed", "--table=pgbench_accounts", "postgres")
		p.Commit(20)
		lap(when)
	}
	advises := func(n *rig.Node, cause, effect string) bool {
		return slices.ContainsFunc(operator.Problems(n), func(x operator.Advice) bool {
			return x.Condition == "disk-failed-primary" && strings.Contains(x.Text, cause) && strings.Contains(x.Effect, effect) &&
				strings.HasSuffix(x.Next, "marsadm primary r0 --live")
		})
	}

	disk.Fail("pread")
	a.WaitFor("has met a bad sector", func() bool {
		uncache(disk.Path)
		works("with bad sectors")
		return advises(a, "input/output error", "")
	})
	uncache(disk.Path)
	disk.Hang()
	works("with a hanging disk")
	b.WaitFor("knows the state and the reserve", func() bool { return advises(b, "does not answer", "the log space lasts") })
	disk.Die()
	works("with a dead disk")

	b.Adm("set-replay-delay", "r0", "0")
	b.Adm("primary", "r0", "--live", anyPause)
	works("after the handover")
	rig.WantSaid(a, 1, "the disk of hosta is", "primary", "r0", "--live")
	a.Adm("down", "r0")
	a.Adm("leave-resource", "r0")
	join(a)
	a.Adm("primary", "r0", "--live", anyPause)
	works("with a new disk")

	committed := p.Commit(1)
	p.WantNoTrouble()
	p.Abort()
	rig.WantSaid(a, rig.VerifyEqual, "", "verify", "r0")
	if found, damage := p.RecoverOn(a); damage != "" || found < committed {
		t.Errorf("%d transactions, want at least %d; %s", found, committed, damage)
	}
}
