package peers

import (
	"testing"
	"testing/synctest"
	"time"

	"mars/symlinktree"
)

// A heartbeat that another node may have stored proves nothing, until one follows that was written after its arrival.
func TestStoredHeartbeatIsNoContact(t *testing.T) {
	type arrival struct {
		after       time.Duration
		beat, clock symlinktree.Stamp
	}
	for name, c := range map[string]struct {
		arrivals []arrival
		want     bool
	}{
		"one heartbeat":                    {[]arrival{{0, 100, 100}}, false},
		"a fresh one follows":              {[]arrival{{0, 10, 100}, {time.Second, 101, 101}}, true},
		"two nodes have stored one each":   {[]arrival{{0, 10, 100}, {time.Second, 50, 101}}, false},
		"another one after a partition":    {[]arrival{{0, 10, 100}, {time.Minute, 120, 160}}, false},
		"the clock of the sender is wrong": {[]arrival{{0, 10, 100}, {time.Second, 11, 101}, {time.Second, 12, 102}}, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var beats unprovenBeats
			proves := false
			for _, a := range c.arrivals {
				time.Sleep(a.after)
				proves = beats.note(a.beat, a.clock, 5*time.Second)
			}
			if proves != c.want {
				t.Errorf("%s: contact is %v, want %v", name, proves, c.want)
			}
		})
	}
}
