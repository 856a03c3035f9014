package wording

import (
	"testing"
	"time"
)

func TestText(t *testing.T) {
	var m ProgressMeter
	for _, c := range []struct {
		second, done, total int64 // in MiB
		want                string
	}{
		{0, 40, 100, "40 % of 100 MiB"}, // resumed work has no rate yet
		{2, 60, 100, "60 % of 100 MiB, 4.0 s left at 10 MiB/s"},
		{30, 60, 100, "60 % of 100 MiB"}, // it stalls
		{31, 0, 0, "0 B"},                // it starts over
		{32, 20, 0, "20 MiB at 20 MiB/s"},
		{33, 120, 100, "100 % of 100 MiB"},
	} {
		if got := m.Text(time.Unix(c.second, 0), c.done<<20, c.total<<20); got != c.want {
			t.Errorf("second %d: %q, want %q", c.second, got, c.want)
		}
	}
}

func TestBacklog(t *testing.T) {
	var m ProgressMeter
	m.Backlog(time.Unix(0, 0), 50<<20)
	m.Backlog(time.Unix(1, 0), 100<<20)
	if got, want := m.Backlog(time.Unix(2, 0), 80<<20), "20 % of 100 MiB, 4.0 s left at 20 MiB/s"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
