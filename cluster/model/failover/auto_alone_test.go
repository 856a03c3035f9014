package failover

import (
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

func TestTimeAlone(t *testing.T) {
	const minute, hour = time.Minute, time.Hour
	for name, c := range map[string]struct {
		spans []time.Duration // in turn without a standby, and with one
		want  time.Duration
	}{
		"it lasts":            {[]time.Duration{5 * minute}, 5 * minute},
		"it has ended":        {[]time.Duration{5 * minute, 3 * hour}, 5 * minute},
		"several hours":       {[]time.Duration{90 * minute, hour, time.Second, minute, 2 * hour}, 210*minute + time.Second},
		"partly expired":      {[]time.Duration{3 * hour, 23 * hour}, hour},
		"expired":             {[]time.Duration{3 * hour, 25 * hour}, 0},
		"for a month":         {[]time.Duration{720 * hour}, AloneWindow},
		"the clock goes back": {[]time.Duration{minute, hour, -3 * hour}, minute},
	} {
		now := symlinktree.Stamp(1000*hour + 20*minute)
		var r schema.RoleRecord
		for i, span := range c.spans {
			r = schema.RoleRecord{Phase: schema.RoleHeld, Standbys: make([]schema.Standby, i%2), Alone: CountAlone(r, now)}
			now += symlinktree.Stamp(span)
		}
		if got := TimeAlone(r, now); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
