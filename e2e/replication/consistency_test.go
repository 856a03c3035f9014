//go:build e2e

package replication

import (
	"bytes"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/oracle"
	"mars/internal/testkit/oracle/logoracle"
)

// TestAnytimeConsistency: a lagging secondary is paused repeatedly. Each time its disk must be an older state of the
// device, exactly that of its replay link.
func TestAnytimeConsistency(t *testing.T) {
	c := rig.NewCluster(t, 2, rig.WithNetwork(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := scenario.NewWorld(t, c, 16*rig.MiB)
	w.Gate.Rate = 1200e3
	c.Rate(b, "8mbit") // 1 MB/s, less than the load writes
	w.Start(a)
	w.More(a, 100)
	w.Replays(b)
	lagging := 0
	var last *oracle.Verdict
	n := rig.Repeat(t, 8, func(i int) {
		w.More(a, 30)
		img, pos := w.Freeze(b)
		// The image cannot have writes that were submitted later.
		asOf := w.Journal.Tick()
		v := w.Judge("frozen disk", img, oracle.Options{AsOf: asOf, Since: last})
		if last != nil && v.Low < last.Low {
			t.Errorf("freeze %d: the disk has %d writes, but had %d at the last freeze", i, v.Low, last.Low)
		}
		if v.Lag > 0 {
			lagging++
		}
		diffs, err := logoracle.Compare(bytes.NewReader(img), w.Reduce(a, pos), w.Size, 5)
		if err != nil {
			t.Fatal(err)
		}
		if len(diffs) > 0 {
			t.Errorf("freeze %d: the disk differs from the log up to %v: %v", i, pos, diffs)
		}
		if i == 0 {
			w.MustCatch(img, v, asOf)
		}
		t.Logf("freeze %d at %v: low %d, lag %d, age %v", i, pos, v.Low, v.Lag, v.Age.Round(time.Millisecond))
		last = v
		w.Thaw(b)
	})
	if lagging < n*5/6 {
		t.Errorf("the secondary lagged in %d of %d freezes only, so the others prove nothing", lagging, n)
	}
	w.Finish()
	c.Rate(b, "")
	w.Equal(a)
}
