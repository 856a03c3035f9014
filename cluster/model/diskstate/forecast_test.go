package diskstate

import (
	"testing"
	"time"
)

func TestForecast(t *testing.T) {
	var f Forecast
	start := time.Unix(1, 0)
	if _, known := f.Add(Use{start, 0, 1000, 100}); known {
		t.Error("one measurement gives a rate")
	}
	const m = time.Minute
	for _, c := range []struct {
		name  string
		use   Use
		want  Reserve
		least time.Duration
	}{
		{"idle", Use{start.Add(m), 0, 1000, 100}, Reserve{Unlimited, Unlimited}, Unlimited},
		{"other logs were deleted", Use{start.Add(2 * m), 200, 2000, 100}, Reserve{20 * m, Unlimited}, 20 * m},
		{"other resources write", Use{start.Add(5 * m), 200, 500, 75}, Reserve{5 * m, 15 * m}, 5 * m},
		{"old writes do not count", Use{start.Add(10 * m), 200, 500, 0}, Reserve{Unlimited, 0}, 0},
	} {
		if got, _ := f.Add(c.use); got != c.want || got.Least() != c.least {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}
