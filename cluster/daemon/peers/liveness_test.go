package peers

import (
	"fmt"
	"testing"
	"time"
)

func TestCallsWhileSilent(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for _, c := range []struct {
		name                             string
		request, heartbeat, failure, ack time.Duration
		want                             bool
	}{
		{"connected", 100 * ms, 300 * ms, time.Hour, 100 * ms, false},
		{"reaches this node, but is unreachable", 900 * ms, 5100 * ms, 2000 * ms, 900 * ms, true},
		{"was never heard, but sends requests", 900 * ms, time.Since(time.Time{}), time.Minute, 900 * ms, true},
		{"lost power after a request between two heartbeats", 4300 * ms, 5200 * ms, 1300 * ms, 4300 * ms, false},
		{"lost power while its heartbeat was late", 4800 * ms, 8000 * ms, 1800 * ms, 4800 * ms, false},
		{"lost power long ago", time.Minute, time.Hour, time.Hour, time.Minute, false},
		{"lost power, and its tree stream is still open", 100 * ms, 5200 * ms, 2200 * ms, 4600 * ms, false},
	} {
		acknowledged := func(within time.Duration) bool { return c.ack < within }
		if got := callsWhileSilent(c.request, c.heartbeat, c.failure, acknowledged); got != c.want {
			t.Errorf("%+v: callsWhileSilent = %v", c, got)
		}
	}
}

// In a large cluster a node sends fewer heartbeats to its peers, but still enough.
func TestSharedHeartbeats(t *testing.T) {
	for count, want := range map[int]int{1: 60, 19: 60, 39: 30, 199: 6, 5000: 6} {
		s := New(Config{Heartbeat: time.Second, AliveWindow: 30 * time.Second})
		for i := range count {
			s.known[fmt.Sprint(i)] = nil
		}
		told := 0
		for i := range 60 {
			if s.SharesHeartbeat(i) {
				told++
			}
		}
		if told != want {
			t.Errorf("%d peers get %d heartbeats in a minute, want %d", count, told, want)
		}
	}
}

// A starting node waits longer for a member that has answered than for an unreachable one, but not forever.
func TestFirstContactDone(t *testing.T) {
	for _, c := range []struct {
		name     string
		late     bool
		retry    time.Duration
		asked    bool
		answered time.Duration // age of the last answer; 0 = never
		want     bool
	}{
		{"just started", false, 0, false, 0, false},
		{"silent", true, 0, false, 0, true},
		{"silent, and perhaps about to greet with a new address", true, 3 * time.Hour, false, 0, false},
		{"its tree is on the way", true, 0, false, time.Minute, false},
		{"its tree does not come", true, 0, false, 3 * time.Hour, true},
		{"its tree is here", false, 0, true, time.Second, true},
	} {
		p := &peer{exchanged: c.asked}
		if c.answered > 0 {
			p.answered = time.Now().Add(-c.answered)
		}
		s := &Set{cfg: Config{FirstContact: time.Hour, AliveWindow: 2 * time.Hour, RetryMax: c.retry}, started: time.Now(), known: map[string]*peer{"b": p}}
		if c.late {
			s.started = s.started.Add(-4 * time.Hour)
		}
		if got := s.FirstContactDone([]string{"a", "b"}); got != c.want {
			t.Errorf("%s: done is %v, want %v", c.name, got, c.want)
		}
	}
}

// A new primary waits for a member whose links about the primary role were refused, as long as that member is
// reachable. An exchange that began before the refusal does not clear it.
func TestRefused(t *testing.T) {
	s := newSet(t, "c")
	p := s.get("c")
	check := func(what, want string) {
		t.Helper()
		if got := s.RefusedMember([]string{"a", "c"}); got != want {
			t.Errorf("%s: %q, want %q", what, got, want)
		}
	}
	check("nothing was refused", "")
	p.noteRefused(9, 0)
	check("a link about the primary was refused", "c")
	p.noteRefused(0, 0)
	check("an earlier exchange ends without refusals", "c")
	p.problem, p.failing = "no route", time.Now()
	check("unreachable for a moment", "c")
	p.failing = time.Now().Add(-2 * time.Hour)
	check("unreachable for long", "")
	p.problem = ""
	check("reachable again", "c")
	p.noteRefused(0, p.refusals)
	check("a later exchange ends without refusals", "")
}
