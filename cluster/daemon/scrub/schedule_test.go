package scrub

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"mars/device"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

const month = schema.DefaultVerifyInterval * time.Second

// Resources that were scrubbed together are scrubbed again on all days of a month, and from then on each month.
func TestScrubsAreSpread(t *testing.T) {
	last := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	onDay := make(map[time.Duration]int)
	for i := range 300 {
		r := symlinktree.Resource(fmt.Sprint("r", i))
		first := untilSlot(r, last, month)
		if first < month/2 || first >= month*3/2 {
			t.Fatalf("%s is scrubbed after %v", r, first)
		}
		const late = 3 * time.Hour // it has waited for other resources
		if next := untilSlot(r, last.Add(first+late), month); next != month-late {
			t.Fatalf("%s is scrubbed again after %v", r, next)
		}
		onDay[first/(24*time.Hour)]++
	}
	for day, scrubs := range onDay {
		if scrubs > 25 {
			t.Errorf("%d of 300 scrubs begin on day %d", scrubs, day)
		}
	}
}

func TestBackgroundReaderYields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var shared Shared
		var counters device.Counters
		shared.SetRate(400)
		rate := shared.yieldingShare(func() device.Counters { return counters })
		idle := rate()
		counters.ReplayOps++
		busy := rate()
		time.Sleep(quietPeriod) // fake time
		if again := rate(); idle != 400 || busy != 100 || again != 400 {
			t.Errorf("the rate is %d, under load %d, and afterwards %d", idle, busy, again)
		}
	})
}
