package e2e

import (
	"bytes"
	"testing"
	"time"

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
	c := NewCluster(t, 2, WithNetwork(), WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := newWorld(t, c, 8*mib)
	w.gate.rate = 1.5e6
	w.start(a)
	w.more(a, 100)
	w.replays(b)
	came := c.received(b)
	logged := ownLogBytes(a)
	var last *oracle.Verdict
	phases := []struct {
		name   string
		before func() // prepares a backlog for this phase
		orders []string
	}{
		{"fetches", func() {}, []string{"pause-replay", "resume-fetch"}},
		{"replays a backlog", func() { w.more(a, 150) }, []string{"pause-fetch", "resume-replay"}},
		{"does both", func() {}, []string{"resume-fetch", "resume-replay"}},
	}
	behind := 0
	repeat(t, len(phases), func(i int) {
		p := phases[i%len(phases)]
		b.Adm("resume-fetch", "r0")
		b.Adm("pause-replay", "r0")
		b.WaitView("is-replay", "0")
		p.before()
		for _, o := range p.orders {
			b.Adm(o, "r0")
		}
		w.more(a, 40)
		stable := w.position(b)
		b.Kill()
		w.load.TakeStats()
		w.more(a, 60)
		w.slowest("while the secondary that " + p.name + " is dead")
		b.Start()
		w.more(a, 30)
		img, pos := w.freeze(b)
		if pos.Log < stable.Log || pos.Log == stable.Log && pos.Offset < stable.Offset {
			t.Errorf("round %d, %s: the replay position went back from %v to %v", i, p.name, stable, pos)
		}
		asOf := w.journal.Tick()
		v := w.judge("disk of the secondary that was killed while it "+p.name, img, oracle.Options{AsOf: asOf, Since: last})
		diffs, err := logoracle.Compare(bytes.NewReader(img), w.reduce(a, pos), w.size, 5)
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
			w.mustCatch(img, v, asOf)
		}
		t.Logf("round %d, %s: at %v, %d writes, %d behind", i, p.name, pos, v.Low, v.Lag)
		last = v
		w.thaw(b)
	})
	if behind == 0 {
		t.Error("the secondary never lagged, so nothing was tested")
	}
	w.finish()
	Settle(a, b)
	// TLS, the tree and interrupted transfers add to the size of the log.
	grown, moved := ownLogBytes(a)-logged, c.received(b)-came
	t.Logf("%d bytes of log, %d bytes received", grown, moved)
	if moved > grown*12/10+4*mib {
		t.Errorf("%d bytes were received for %d bytes of log: logs were fetched again", moved, grown)
	}
	w.start(a)
	notSlower(t, "without its secondary", func(away bool) time.Duration {
		if away {
			b.Kill()
		} else if !b.Running() {
			b.Start()
		}
		return w.p99(a)
	})
	b.Start()
	w.finish()
	w.equal(a)
}
