package backlog

import (
	"testing"
	"time"

	"mars/cluster/internal/daemon/samples"
	"mars/internal/format/schema"
)

// phase is some seconds in which bytes are written, and in which line and disk take at most so many, all per second.
type phase struct{ seconds, written, line, disk int64 }

func play(phases []phase) (list samples.List[totals]) {
	now := time.Now()
	var sum totals
	list.Add(now, sum, longWindow)
	for _, p := range phases {
		for range p.seconds {
			now = now.Add(time.Second)
			sum.written += p.written
			sum.fetched = min(sum.written, sum.fetched+p.line)
			sum.replayed = min(sum.fetched, sum.replayed+p.disk)
			list.Add(now, sum, longWindow)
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

func TestResourcesShareSpace(t *testing.T) {
	var s Space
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
