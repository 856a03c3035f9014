package space

import (
	"testing"

	"mars/internal/format/schema"
)

func TestLogroomRoom(t *testing.T) {
	ample := func(bytes int64) schema.Room { return schema.Room{Bytes: bytes, Total: 10000} }
	short := func(bytes int64) schema.Room {
		return schema.Room{Bytes: bytes, Total: 10000, Short: true, Resources: 3}
	}
	for _, c := range []struct {
		name            string
		measured        LogRoom
		published, want schema.Room
	}{
		{"empty", LogRoom{Free: 10000}, schema.Room{}, ample(9800)},
		{"logs below half", LogRoom{Free: 5200, Logs: 4800}, ample(9800), ample(9800)},
		{"logs above half", LogRoom{Free: 5000, Logs: 5000}, ample(9800), short(9800)},
		{"a little less again", LogRoom{Free: 5200, Logs: 4800}, short(9800), short(9800)},
		{"much less again", LogRoom{Free: 7000, Logs: 3000}, short(9800), ample(9800)},
		{"a small foreign file", LogRoom{Free: 9000}, ample(9800), ample(9800)},
		{"a large foreign file", LogRoom{Free: 2000, Logs: 100}, ample(9800), ample(1900)},
		{"... and logs", LogRoom{Free: 1000, Logs: 1100}, ample(1900), short(1900)},
		{"a level", LogRoom{Free: 350, Low: true}, ample(9800), short(150)},
		{"an emergency limit", LogRoom{Free: 9000, Logs: 1000, EmergencyLimit: 80}, ample(9800), short(1920)},
	} {
		m := c.measured
		m.Total = 10000
		m.Resources = 3
		m.Reserves = DefaultReserves()
		if got := m.Room(c.published); got != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}
