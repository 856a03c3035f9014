package plan

import (
	"slices"
	"testing"
	"time"
)

func TestPace(t *testing.T) {
	// In a phase each read takes a second, and gets so many bytes from the site or from the primary.
	type phase struct{ reads, site, primary int64 }
	for name, c := range map[string]struct {
		phases  []phase
		idle    time.Duration // after each read
		changes []int         // after so many reads the source changes, first to the primary
	}{
		"a short sync":             {[]phase{{30, 1, 10}}, 0, nil},
		"pauses do not count":      {[]phase{{30, 1, 10}}, time.Minute, nil},
		"a fast neighbour":         {[]phase{{400, 100, 10}}, 0, []int{30, 40, 340, 350}},
		"a small gain":             {[]phase{{100, 8, 10}}, 0, []int{30, 40}},
		"a slow neighbour":         {[]phase{{400, 1, 10}}, 0, []int{30, 330, 360}},
		"the neighbour recovers":   {[]phase{{100, 1, 10}, {300, 100, 10}}, 0, []int{30, 330, 360, 370}},
		"the neighbour slows down": {[]phase{{300, 100, 10}, {200, 1, 10}}, 0, []int{30, 40, 340}},
		"the line slows down":      {[]phase{{100, 5, 10}, {100, 5, 1}}, 0, []int{30, 110}},
	} {
		pace := RelayPace{Unit: time.Second}
		now := time.Now()
		var changes []int
		done := 0
		direct := false
		for _, p := range c.phases {
			for range p.reads {
				pace.Begin(now)
				if pace.PrefersPrimary(now) != direct {
					direct = !direct
					changes = append(changes, done)
				}
				bytes := p.site
				if direct {
					bytes = p.primary
				}
				pace.End(now.Add(time.Second), bytes)
				now = now.Add(time.Second + c.idle)
				done++
			}
		}
		if !slices.Equal(changes, c.changes) {
			t.Errorf("%s: the source changes after %v reads, want %v", name, changes, c.changes)
		}
	}
}

// Reads that wait together count once, and need not end before the primary is tried.
func TestPaceOfWaitingReads(t *testing.T) {
	pace := RelayPace{Unit: time.Second}
	began := time.Now()
	pace.Begin(began)
	pace.Begin(began)
	if pace.PrefersPrimary(began.Add(29 * time.Second)) {
		t.Error("the trial begins too early")
	}
	if !pace.PrefersPrimary(began.Add(30 * time.Second)) {
		t.Error("no trial begins")
	}
}
