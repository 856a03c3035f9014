package logs

import (
	"slices"
	"testing"
	"time"

	"mars/cluster/daemon/replica"
	"mars/internal/format/schema"
)

// phase is some seconds in which bytes are written, and in which network and disk take at most so many, all per second.
type phase struct{ seconds, written, line, disk int64 }

func play(phases []phase) (list replica.Samples[totals]) {
	now := time.Now()
	var sum totals
	list.Add(now, sum, burstWindow)
	for _, p := range phases {
		for range p.seconds {
			now = now.Add(time.Second)
			sum.written += p.written
			sum.fetched = min(sum.written, sum.fetched+p.line)
			sum.replayed = min(sum.fetched, sum.replayed+p.disk)
			list.Add(now, sum, burstWindow)
		}
	}
	return list
}

func TestRates(t *testing.T) {
	type rates = schema.BacklogRates
	for name, c := range map[string]struct {
		phases []phase
		want   rates // zero: no forecast
	}{
		"it keeps up":      {[]phase{{100, 10, 20, 20}}, rates{}},
		"a short burst":    {[]phase{{1, 100, 20, 20}, {2, 0, 20, 20}}, rates{}},
		"a thin line":      {[]phase{{100, 10, 5, 20}}, rates{Written: 10, Fetched: 5, Replayed: 5, Rest: 500}},
		"one large burst":  {[]phase{{1, 1000, 5, 20}, {5, 0, 5, 20}}, rates{Fetched: 5, Replayed: 5, Rest: 970}},
		"the load ends":    {[]phase{{100, 10, 5, 20}, {10, 0, 5, 20}}, rates{Fetched: 5, Replayed: 5, Rest: 450}},
		"the line is back": {[]phase{{100, 10, 0, 20}, {10, 10, 20, 20}}, rates{Written: 10, Fetched: 20, Replayed: 20, Rest: 900}},
		"a slow disk":      {[]phase{{100, 10, 20, 2}}, rates{Written: 10, Fetched: 10, Replayed: 2, SlowReplay: true, Rest: 800}},
		"nothing moves":    {[]phase{{10, 10, 0, 0}, {10, 0, 0, 0}}, rates{}},
	} {
		got, ok := ratesOf(play(c.phases), longWindow/2)
		if !ok {
			got = rates{}
		}
		if got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// Checkpoints exceed the bandwidth on average, so no pause between them promises an end.
func TestPeriodicLoad(t *testing.T) {
	for _, period := range []int64{30, 120} {
		checkpoint := phase{1, 100 * period, 50, 1000}
		before := slices.Repeat([]phase{checkpoint, {period - 1, 0, 50, 1000}}, 8)
		for pause := range period {
			got, _ := ratesOf(play(append(before, checkpoint, phase{pause, 0, 50, 1000})), longWindow/2)
			if got.Growth() < 25 || got.Growth() > 75 {
				t.Fatalf("%d s into a period of %d s: got %+v, want a growth of about 50", pause, period, got)
			}
		}
	}
}

func TestResourcesShareSpace(t *testing.T) {
	var s BacklogSpace
	s.set("r0", use{growth: 10})
	s.set("r1", use{growth: 30})
	s.set("r2", use{deletable: 1000})
	if got := s.fullIn(3000); got != 100 {
		t.Errorf("full in %d s, want 100", got)
	}
	s.set("r1", use{})
	if got := s.fullIn(3000); got != 400 {
		t.Errorf("without r1 full in %d s, want 400", got)
	}
}
