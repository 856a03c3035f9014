//go:build e2e

package role

import (
	"fmt"
	"testing"
	"time"

	"mars/e2e/internal/postgres"
	"mars/e2e/internal/rig"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
)

// TestAutoPostgreSQL: in mode sync, PostgreSQL on the witness sees no error and loses no commit while the members fail. Its
// page cache can hide a lost write, so a sequence runs on a third volume.
func TestAutoPostgreSQL(t *testing.T) {
	c, db := postgres.NewCluster(t, 3, "r0", "r0.wal", rig.WithNetwork())
	a, b, witness := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	a.CreateResource(a.Disk("data", postgres.DataSize))
	a.Adm("add-volume", "r0", "wal", a.Disk("wal", postgres.WALSize))
	a.Adm("add-volume", "r0", "seq", a.Disk("seq", sequenceSize))
	b.Adm("join-resource", "--watch", "r0", b.Disk("data", postgres.DataSize),
		"wal="+b.Disk("wal", postgres.WALSize), "seq="+b.Disk("seq", sequenceSize))
	witness.Adm("open-device", "r0")
	witness.Adm("attach-fuse", "r0")
	db.Create(witness)
	p := enableAuto(c, "sync")
	t.Cleanup(func() {
		if t.Failed() {
			witness.Kill() // otherwise PostgreSQL can wait for its device forever
		}
	})
	db.Rate = 20
	db.StartLoad()
	writer := startSequence(witness, "r0.seq", 50*time.Millisecond)
	rnd, lap := rig.Seeded(t), rig.Stopwatch(t)
	recovers := func(event string) {
		writer.continues(0)
		db.Commit(5)
		p.awaitStandby()
		lap(fmt.Sprintf("after the %s, %s is primary in term %d", event, p.primary.Name, p.record.Term))
	}
	survives := func(o outage, victim *rig.Node) {
		writer.continues(time.Duration(rnd.Int64N(int64(time.Second))))
		o.begin(victim)
		if victim == p.standby || p.awaitFailover() {
			writer.continues(0)
			db.Commit(5)
		}
		o.end(victim)
		recovers(o.name + " of " + victim.Name)
	}

	const flapCount = 3
	for i, order := 0, rnd.Perm(len(outages)); len(p.record.Takeovers) < flapCount; i++ {
		if i == flapCount*maxAttempts {
			t.Fatalf("%d failures of the primary have caused only these takeovers: %+v", i, p.record.Takeovers)
		}
		survives(outages[order[i%len(order)]], p.primary)
	}
	p.standby.WaitFor("knows of the pause", func() bool { return settingsOf(p.standby).Switch == schema.FailoverPause })
	frozen.lasts(p.primary, failoverTime)
	writer.continues(0)
	p.wantSameTerm("a failure during the pause")
	p.switchOn()
	survives(outages[rnd.IntN(len(outages))], p.standby)

	// 16 more outages make 20. Eight others end at any step of the reaction.
	for i := range testutil.ByTier(0, 0, 24) {
		p.switchOn()
		if o, victim := outages[rnd.IntN(len(outages))], c.Nodes[rnd.IntN(2)]; i%3 != 0 {
			survives(o, victim)
		} else {
			span := time.Duration(rnd.Int64N(int64(failoverTime))).Round(time.Millisecond)
			o.lasts(victim, span)
			recovers(fmt.Sprintf("%s of %s for %v", o.name, victim.Name, span))
		}
	}

	committed := db.Commit(1)
	writer.finish()
	db.WantNoTrouble()
	db.Abort()
	witness.Adm("close-device", "r0")
	rig.WantSaid(p.primary, rig.VerifyEqual, "", "verify", "r0")
	p.primary.Adm("attach-fuse", "r0")
	if found, damage := db.RecoverOn(p.primary); damage != "" || found < committed {
		t.Errorf("%d transactions, want at least %d; %s", found, committed, damage)
	}
	t.Logf("%d transactions", committed)
}
