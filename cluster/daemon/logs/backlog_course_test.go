package logs

import (
	"testing"
	"time"
)

// The network carries 5 bytes a second. In second 20 the cursor changes, and then the position can skip log.
func TestSkippedLogIsNoTraffic(t *testing.T) {
	for name, c := range map[string]struct {
		cursor, skipAt, skipped int64
		samples                 int
	}{
		"a sync begins":             {cursor: 0, skipAt: 20, skipped: 500, samples: 8},
		"the position arrives late": {cursor: 0, skipAt: 21, skipped: 500, samples: 8},
		"the sync has ended, too":   {cursor: 100, skipAt: 20, skipped: 500, samples: 8},
		"a sync advances":           {cursor: 200, samples: 29},
	} {
		var member course
		now := time.Now()
		cursor := syncCursor{bytes: 100, stamp: 1}
		var done int64
		for second := range int64(29) {
			now = now.Add(time.Second)
			done += 5
			if second == 20 {
				cursor = syncCursor{bytes: c.cursor, stamp: 2}
			}
			if second == c.skipAt {
				done += c.skipped
			}
			member.add(now, totals{1000, done, done}, cursor, burstWindow)
			if rates, ok := ratesOf(member.totals, longWindow/2); ok && rates.Fetched != 5 {
				t.Errorf("%s: in second %d the line carries %d bytes", name, second, rates.Fetched)
			}
		}
		if len(member.totals) != c.samples {
			t.Errorf("%s: %d samples are left, want %d", name, len(member.totals), c.samples)
		}
	}
}
