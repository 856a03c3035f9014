//go:build e2e

package role

import (
	"context"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/e2e/internal/postgres"
	"mars/e2e/internal/rig"
	"mars/internal/sys/wait"
	"mars/internal/testkit/packetpath"
	"mars/internal/testkit/testutil"
)

// TestAutoPostgreSQLOnWAN runs pgbench in mode sync for MARS_SOAK, with the spans of the shipped example. Checkpoints
// exceed the line, which also stalls. The role record must not change, and the death of the primary must lose no commit.
func TestAutoPostgreSQLOnWAN(t *testing.T) {
	testutil.Soak(t)
	// The line is thin, so that a small load exceeds it for longer than the primary would wait for a silent standby.
	shape := packetpath.Shape{RoundTrip: packetpath.Distant, Rate: 2 * packetpath.Mbit, Queue: 300 * time.Millisecond, Loss: 0.001}
	const minBurst = 14 * time.Second
	const commitsPerRound = 100
	sites := []packetpath.Site{packetpath.East, packetpath.West, packetpath.North}

	c, db := postgres.NewCluster(t, 3, "r0", "r0.wal", rig.AtSites(sites...))
	a, b := c.Nodes[0], c.Nodes[1]
	a.CreateResource(a.Disk("data", postgres.DataSize))
	a.Adm("add-volume", "r0", "wal", a.Disk("wal", postgres.WALSize))
	b.Adm("join-resource", "--watch", "r0", b.Disk("data", postgres.DataSize), "wal="+b.Disk("wal", postgres.WALSize))
	a.Adm("attach-fuse", "r0")
	db.Create(a)
	p := enableAuto(c, "sync", exampleSpans(t)...)
	c.Packets.Set(shape)
	endStalls := stallRepeatedly(c, sites)
	defer endStalls()
	db.Rate = 2
	db.StartLoad()

	lap := rig.Stopwatch(t)
	round := 0
	for end := time.Now().Add(max(time.Minute, testutil.SoakTime(t))); time.Now().Before(end); {
		round++
		db.Commit(commitsPerRound)
		lap("pgbench has had the line alone")
		c.Packets.Reset()
		rewriteNoise(db, round)
		sent := c.Packets.Carried(sites[0], sites[1]).Bytes
		if now := recordOf(a, "r0"); now.Version != p.record.Version {
			t.Fatalf("the role record has changed from %+v to %+v: %+v", p.record, now, statusOf(a))
		}
		if least := shape.Rate * int64(minBurst/time.Second); sent < least {
			t.Fatalf("a checkpoint has ended after %d bytes on the line, want at least %d", sent, least)
		}
		lap("a checkpoint has crossed the line")
	}

	// The primary dies right after a burst. If FLUSH had not waited, the line would still be busy with that.
	db.WantNoTrouble()
	committed := db.Commit(1)
	a.Kill()
	db.Abort()
	if !p.awaitFailover() {
		t.Fatal("the standby was dropped")
	}
	endStalls()
	b.Adm("attach-fuse", "r0")
	if found, damage := db.RecoverOn(b); damage != "" || found < committed {
		t.Fatalf("%d transactions, want at least %d; %s", found, committed, damage)
	}
	if found := db.Query("select distinct round from noise"); found != strconv.Itoa(round) {
		t.Errorf("the table is that of round %q, want %d", found, round)
	}
	t.Logf("%d transactions and %d bursts", committed, round)
}

// exampleSpans returns the options of set-auto-failover that the shipped cluster.yaml stands for.
func exampleSpans(t *testing.T) (options []string) {
	example := rig.ReadFile(t, rig.Repository+"/packaging/examples/cluster.yaml")
	match := regexp.MustCompile(`auto-failover: \{(.+?)\}`).FindSubmatch(example)
	if match == nil {
		t.Fatal("the example has no automatic failover")
	}
	for pair := range strings.SplitSeq(string(match[1]), ", ") {
		options = append(options, "--"+strings.Replace(pair, ": ", "=", 1))
	}
	return options
}

// rewriteNoise replaces a table of 4 MiB that cannot be compressed, and waits for a checkpoint.
func rewriteNoise(db *postgres.TwoDisks, round int) {
	row := "array[" + strings.Repeat("gen_random_uuid(), ", 63) + "gen_random_uuid()]"
	columns := strconv.Itoa(round) + " as round, " + row + " as data"
	db.Query("drop table if exists noise; create table noise as select " + columns + " from generate_series(1, 4096)")
	db.Query("checkpoint")
}

// stallRepeatedly cuts one of the sites off for 3 s, about three times a minute.
func stallRepeatedly(c *rig.Cluster, sites []packetpath.Site) (end func()) {
	const stall, minPause = 3 * time.Second, 12 * time.Second
	rnd := rig.Seeded(c.T)
	ctx, cancel := context.WithCancel(c.T.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for wait.Sleep(ctx, minPause+time.Duration(rnd.Int64N(int64(minPause)))) == nil {
			c.Packets.Isolate(sites[rnd.IntN(len(sites))])
			_ = wait.Sleep(ctx, stall)
			c.Packets.Resume()
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}
