//go:build e2e

package role

import (
	"cmp"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// TestAutoStaysUnderLoad: full load in the modes sync and async beside four busy processes causes no takeover.
func TestAutoStaysUnderLoad(t *testing.T) {
	testutil.Long(t)
	const size = 64 * rig.MiB
	fio, span := testutil.Program(t, "fio"), cmp.Or(testutil.SoakTime(t), failoverTime)
	c := rig.NewCluster(t, 3)
	a, b := c.Nodes[0], c.Nodes[1]
	rig.Replicate(a, b, size)
	a.Adm("create-resource", "r1", a.Disk("r1", size))
	b.Adm("join-resource", "--watch", "r1", b.Disk("r1", size))
	enableAuto(c, "sync")
	a.Adm("set-auto-failover", "r1", "on", "--max-loss=5s")
	checks := []func(){watchRecord(a, "r0"), watchRecord(a, "r1")}

	start := func(program string, args ...string) *realnode.Process {
		p, err := realnode.Start(exec.Command(program, args...), realnode.Log(a.Path("load.log")))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.Kill)
		return p
	}
	var busy []*realnode.Process
	for range 4 {
		busy = append(busy, start("sh", "-c", "while :; do :; done"))
	}
	load := start(fio, "--thread", "--ioengine=nbd", "--rw=randwrite", "--bssplit=4k/90:64k/10", "--iodepth=32", "--fsync=256",
		"--time_based", fmt.Sprintf("--runtime=%.0f", span.Seconds()), "--name=r0", "--uri="+a.URI("r0"), "--name=r1", "--uri="+a.URI("r1"))
	stopDeleting := rig.Often(t, 10*time.Second, func() {
		a.Try("log-rotate", "all")
		a.Try("log-delete-all", "all", "--force")
	})
	testutil.WaitFor(t, span+rig.WaitLimit, "fio has ended", func() bool { return !load.Running() })
	t.Logf("load average %s%s", rig.ReadFile(t, "/proc/loadavg"), load.Log.Tail(1))
	for _, p := range busy {
		p.Kill()
	}
	stopDeleting()
	if load.Wait() != nil {
		t.Errorf("fio has failed:\n%s", load.Log.Text())
	}
	for _, check := range checks {
		check()
	}
}

// watchRecord waits for a standby, and then counts its drops. check fails the test if the term has changed.
func watchRecord(primary *rig.Node, res string) (check func()) {
	t, enrolled := primary.T, func() bool { return len(recordOf(primary, res).Standbys) > 0 }
	primary.WaitFor(res+" has a standby", enrolled)
	term, had := recordOf(primary, res).Term, true
	var drops, samples, alone int
	stop := rig.Often(t, 200*time.Millisecond, func() {
		has := enrolled()
		samples++
		if !has {
			alone++
		}
		if had && !has {
			drops++
		}
		had = has
	})
	return func() {
		stop()
		t.Logf("%s: the standby was dropped %d times, and missing in %d of %d samples", res, drops, alone, samples)
		primary.WaitFor(res+" has a standby again", enrolled)
		if r := recordOf(primary, res); r.Term != term {
			t.Errorf("the role of %s has moved: %+v", res, r)
		}
	}
}

// TestAutoStaysInRestarts: reloads and restarts of each node cause no takeover, and no error for a client on the witness.
func TestAutoStaysInRestarts(t *testing.T) {
	p := enableAuto(newReplicated(t, 3), "sync")
	witness, stopped := p.Nodes[2], outage{"stop", (*rig.Node).Stop, (*rig.Node).Start}
	for range testutil.ByTier(0, 1, 4) {
		witness.Adm("open-device", "r0")
		writer := startSequence(witness, "r0", 50*time.Millisecond)
		for _, n := range p.Nodes {
			starts := strings.Count(n.Log(), "node runs")
			n.ReloadNoWait()
			n.WaitFor("runs again", func() bool { return strings.Count(n.Log(), "node runs") > starts })
			writer.continues(0)
			p.wantSameTerm("a reload of " + n.Name)
		}
		for _, n := range p.Nodes[:2] {
			stopped.lasts(n, failoverTime)
			writer.continues(0)
			p.wantSameTerm("a restart of " + n.Name)
		}
		writer.finish()
		witness.Adm("close-device", "r0")
		stopped.lasts(witness, failoverTime)
		p.wantSameTerm("a restart of the witness")
	}
}
