package space

import "testing"

func TestBacklogLimit(t *testing.T) {
	const gib = 1 << 30
	for name, test := range map[string]struct {
		Backlogs
		want int64
	}{
		"an empty file system":         {Backlogs{Spare: 100 * gib}, 100 * gib},
		"a backlog of half of it":      {Backlogs{Spare: 50 * gib, Logs: 50 * gib, Backlog: 50 * gib}, 50 * gib},
		"replayed logs give way":       {Backlogs{Spare: 50 * gib, Logs: 50 * gib}, 100 * gib},
		"snapshots give way":           {Backlogs{Spare: 20 * gib, Yielding: 80 * gib}, 100 * gib},
		"other files do not":           {Backlogs{Spare: 20 * gib}, 20 * gib},
		"logs have not given way":      {Backlogs{Spare: gib, Logs: 99 * gib, Backlog: 10 * gib}, 8 * gib},
		"nothing is left for the disk": {Backlogs{Logs: 100 * gib}, leastBacklog},
	} {
		test.Total = 100 * gib
		if got := test.Limit(); got != test.want {
			t.Errorf("%s: the limit is %d, want %d", name, got, test.want)
		}
	}
}
