package peers

import (
	"testing"
	"time"
)

// The message names one peer of the majority, and the difference to its clock.
func TestWrongClock(t *testing.T) {
	for _, tt := range []struct {
		ahead []time.Duration // of the peers b, c, d
		want  string
	}{
		{nil, ""},
		{[]time.Duration{0, 0, 0}, ""},
		{[]time.Duration{4 * time.Second, -4 * time.Second}, ""},
		{[]time.Duration{8 * time.Second}, "the clock of a is 8s behind that of b"},
		{[]time.Duration{-8 * time.Second}, "the clock of a is 8s ahead of that of b"},
		{[]time.Duration{8 * time.Second, 0}, ""},
		{[]time.Duration{0, 0, 8 * time.Second}, ""},
		{[]time.Duration{10 * time.Second, 11 * time.Second, -7 * time.Second}, "the clock of a is 10s behind that of b"},
		{[]time.Duration{7 * time.Second, -10 * time.Second, -11 * time.Second}, "the clock of a is 10s ahead of that of c"},
		{[]time.Duration{7 * time.Second, -10 * time.Second, 0}, ""},
	} {
		var clocks []peerClock
		for i, ahead := range tt.ahead {
			clocks = append(clocks, peerClock{string(rune('b' + i)), ahead})
		}
		if got := wrongClock("a", clocks); got != tt.want {
			t.Errorf("peers ahead by %v: %q, want %q", tt.ahead, got, tt.want)
		}
	}
}

// A long time in transit explains a greeting that looks old, but not one that is ahead.
func TestSlowGreeting(t *testing.T) {
	s := newSet(t, "b")
	now := time.Now()
	s.cfg.Now = func() time.Time { return now }
	s.get("b").noteNews()
	for _, tt := range []struct{ off, way, want time.Duration }{
		{-8 * time.Second, 9 * time.Second, 0},
		{-8 * time.Second, time.Second, -8 * time.Second},
		{8 * time.Second, 9 * time.Second, 8 * time.Second},
	} {
		s.compareClock("b", now.UnixNano(), 0)
		s.compareClock("b", now.Add(tt.off).UnixNano(), tt.way)
		if got := s.ClockOffsets()["b"]; got != tt.want {
			t.Errorf("greeting dated %v ago, %v in transit: the clock of b is ahead by %v, want %v", -tt.off, tt.way, got, tt.want)
		}
	}
}
