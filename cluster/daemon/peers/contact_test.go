package peers

import (
	"log/slog"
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

// A marsd that has stood still does not know what its peers did meanwhile. One that has watched a silence does.
func TestStallIsAnAbsence(t *testing.T) {
	for pause, want := range map[time.Duration]bool{time.Second: false, 8 * time.Second: false, 15 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			set := New(Config{Log: slog.New(slog.DiscardHandler), Heartbeat: time.Second})
			primary := &peer{name: "a"}
			primary.lastNews = time.Now()
			set.known[primary.name] = primary
			for range 10 {
				set.Silences()
				time.Sleep(pause)
			}
			if got := set.Silences()[primary.name]; got.AtLeast != want {
				t.Errorf("with pauses of %v: %+v", pause, got)
			}
		})
	}
}

// A heartbeat that has waited in the socket during a stall does not show that its sender has outlived the stall.
func TestBufferedHeartbeatEndsNoAbsence(t *testing.T) {
	for heardFor, want := range map[int]bool{1: true, 8: false} {
		synctest.Test(t, func(t *testing.T) {
			set := New(Config{Log: slog.New(slog.DiscardHandler), Heartbeat: time.Second})
			primary := &peer{name: "a"}
			set.known[primary.name] = primary
			set.Silences()
			time.Sleep(time.Minute)
			for second := range 20 {
				if second < heardFor {
					primary.lastNews = time.Now()
				}
				set.Silences()
				time.Sleep(time.Second)
			}
			if got := set.Silences()[primary.name]; got.AtLeast != want {
				t.Errorf("with heartbeats for %d s: %+v", heardFor, got)
			}
		})
	}
}
