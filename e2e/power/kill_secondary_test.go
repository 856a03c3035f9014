//go:build e2e

package power

import (
	"bytes"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/oracle/logoracle"
	"mars/internal/testkit/testutil"
)

// TestSecondaryKilled: marsd on the secondary is killed while it fetches, while it replays a backlog, and while it
// does both. After a restart replay continues at its old position, the disk is exactly the state that its replay link
// names, and no log is fetched twice. Writes on the primary are not slower. TestPowerCutOfSecondary covers power cuts,
// TestFullSyncWithFaults kills during a full sync.
func TestSecondaryKilled(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := scenario.NewWorld(t, c, 8*rig.MiB)
	w.Gate.Rate = 1.5e6
	w.Start(a)
	w.More(a, 100)
	w.Replays(b)
	came := c.Received(b)
	logged := rig.OwnLogBytes(a)
	var last *oracle.Verdict
	phases := []struct {
		name   string
		before func() // prepares a backlog for this phase
		orders []string
	}{
		{"fetches", func() {}, []string{"pause-replay", "resume-fetch"}},
		{"replays a backlog", func() { w.More(a, 150) }, []string{"pause-fetch", "resume-replay"}},
		{"does both", func() {}, []string{"resume-fetch", "resume-replay"}},
	}
	behind := 0
	rig.Repeat(t, len(phases), func(i int) {
		p := phases[i%len(phases)]
		b.Adm("resume-fetch", "r0")
		b.Adm("pause-replay", "r0")
		b.WaitView("is-replay", "0")
		p.before()
		for _, o := range p.orders {
			b.Adm(o, "r0")
		}
		w.More(a, 40)
		stable := w.Position(b)
		b.Kill()
		w.Load.TakeStats()
		w.More(a, 60)
		w.Slowest("while the secondary that " + p.name + " is dead")
		b.Start()
		w.More(a, 30)
		img, pos := w.Freeze(b)
		if pos.Log < stable.Log || (pos.Log == stable.Log && pos.Offset < stable.Offset) {
			t.Errorf("round %d, %s: the replay position went back from %v to %v", i, p.name, stable, pos)
		}
		asOf := w.Journal.Tick()
		v := w.Judge("disk of the secondary that was killed while it "+p.name, img, oracle.Options{AsOf: asOf, Since: last})
		diffs, err := logoracle.Compare(bytes.NewReader(img), w.Reduce(a, pos), w.Size, 5)
		if err != nil {
			t.Fatal(err)
		}
		if len(diffs) > 0 {
			t.Errorf("round %d, %s: the disk differs from the log up to %v: %v", i, p.name, pos, diffs)
		}
		if v.Lag > 0 {
			behind++
		}
		if i == 0 {
			w.MustCatch(img, v, asOf)
		}
		t.Logf("round %d, %s: at %v, %d writes, %d behind", i, p.name, pos, v.Low, v.Lag)
		last = v
		w.Thaw(b)
	})
	if behind == 0 {
		t.Error("the secondary never lagged, so nothing was tested")
	}
	w.Finish()
	rig.Settle(a, b)
	// TLS, the tree and interrupted transfers add to the size of the log.
	grown, moved := rig.OwnLogBytes(a)-logged, c.Received(b)-came
	t.Logf("%d bytes of log, %d bytes received", grown, moved)
	if moved > grown*12/10+4*rig.MiB {
		t.Errorf("%d bytes were received for %d bytes of log: logs were fetched again", moved, grown)
	}
	w.Start(a)
	scenario.NotSlower(t, "without its secondary", func(away bool) time.Duration {
		if away {
			b.Kill()
		} else if !b.Running() {
			b.Start()
		}
		return w.P99(a)
	})
	b.Start()
	w.Finish()
	w.Equal(a)
}
