package e2e

import (
	"bytes"
	"testing"
	"time"

	"mars/internal/testkit/oracle"
	"mars/internal/testkit/oracle/logoracle"
)

// TestAnytimeConsistency: a lagging secondary is paused repeatedly. Each time its disk must be an older state of the
// device, exactly that of its replay link.
func TestAnytimeConsistency(t *testing.T) {
	c := NewCluster(t, 2, WithNetwork(), WithArgs(fastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := newWorld(t, c, 16*mib)
	w.gate.rate = 1200e3
	c.Rate(b, "8mbit") // 1 MB/s, less than the load writes
	w.start(a)
	w.more(a, 100)
	w.replays(b)
	lagging := 0
	var last *oracle.Verdict
	n := repeat(t, 8, func(i int) {
		w.more(a, 30)
		img, pos := w.freeze(b)
		// The image cannot have writes that were submitted later.
		asOf := w.journal.Tick()
		v := w.judge("frozen disk", img, oracle.Options{AsOf: asOf, Since: last})
		if last != nil && v.Low < last.Low {
			t.Errorf("freeze %d: the disk has %d writes, but had %d at the last freeze", i, v.Low, last.Low)
		}
		if v.Lag > 0 {
			lagging++
		}
		diffs, err := logoracle.Compare(bytes.NewReader(img), w.reduce(a, pos), w.size, 5)
		if err != nil {
			t.Fatal(err)
		}
		if len(diffs) > 0 {
			t.Errorf("freeze %d: the disk differs from the log up to %v: %v", i, pos, diffs)
		}
		if i == 0 {
			w.mustCatch(img, v, asOf)
		}
		t.Logf("freeze %d at %v: low %d, lag %d, age %v", i, pos, v.Low, v.Lag, v.Age.Round(time.Millisecond))
		last = v
		w.thaw(b)
	})
	if lagging < n*5/6 {
		t.Errorf("the secondary lagged in %d of %d freezes only, so the others prove nothing", lagging, n)
	}
	w.finish()
	c.Rate(b, "")
	w.equal(a)
}
