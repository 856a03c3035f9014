package peers

import (
	"errors"
	"testing"
	"time"

	"mars/symlinktree"
	"mars/transport"
)

// TestInstances: a restarted marsd is admitted, however its predecessor has ended. If two machines run under one name,
// one of them is refused.
func TestInstances(t *testing.T) {
	const timeout = 10
	begin := time.Now()
	type greeting struct {
		epoch  uint64
		joined symlinktree.Stamp
		at     int    // seconds after the beginning
		stream int    // since when there is a connection to the admitted one; -1: there is none
		copied uint64 // epoch of the instance whose logs are copied; 0: none
		want   instanceAdmission
	}
	for name, list := range map[string][]greeting{
		"joined a moment ago":                               {{1, 5, 0, 0, 0, instanceAdmitted}, {1, 6, 1, 0, 0, instanceAdmitted}},
		"restart":                                           {{1, 5, 0, -1, 0, instanceAdmitted}, {2, 5, 3, -1, 0, instanceAdmitted}, {2, 5, 9, -1, 0, instanceAdmitted}},
		"greets again":                                      {{1, 5, 0, -1, 0, instanceAdmitted}, {1, 5, 3, 1, 0, instanceAdmitted}},
		"restart after a power cut, half open":              {{1, 5, 0, -1, 0, instanceAdmitted}, {2, 5, 3, 1, 0, instanceWaits}, {2, 5, 4, -1, 0, instanceWaits}, {2, 5, 14, -1, 0, instanceAdmitted}},
		"a stream that cannot be ended":                     {{1, 5, 0, -1, 0, instanceAdmitted}, {2, 5, 3, 1, 0, instanceWaits}, {2, 5, 4, 1, 0, instanceWaits}, {2, 5, 14, 1, 0, instanceAdmitted}},
		"late greeting of an ended one":                     {{1, 5, 0, -1, 0, instanceAdmitted}, {2, 5, 3, -1, 0, instanceAdmitted}, {1, 5, 4, 3, 0, instanceWaits}, {2, 5, 5, -1, 0, instanceAdmitted}, {2, 5, 30, 5, 0, instanceAdmitted}},
		"clone":                                             {{1, 5, 0, -1, 0, instanceAdmitted}, {2, 5, 3, 1, 0, instanceWaits}, {1, 5, 4, -1, 0, instanceAdmitted}, {2, 5, 5, 4, 0, instanceRefused}, {2, 5, 50, 4, 0, instanceRefused}, {1, 5, 60, -1, 0, instanceAdmitted}},
		"old machine beside its replacement":                {{1, 9, 0, -1, 0, instanceAdmitted}, {2, 5, 3, 1, 0, instanceWaits}, {2, 5, 5, 4, 0, instanceRefused}},
		"replacement joins beside the old one":              {{1, 5, 0, -1, 0, instanceAdmitted}, {2, 9, 3, 1, 0, instanceWaits}, {2, 9, 5, 4, 0, instanceAdmitted}, {1, 5, 6, 5, 0, instanceRefused}},
		"... and the others copy the old one":               {{1, 5, 0, -1, 1, instanceAdmitted}, {2, 9, 3, 1, 1, instanceWaits}, {2, 9, 5, 4, 1, instanceRefused}, {1, 5, 6, -1, 1, instanceAdmitted}},
		"the clone greets first after a start of this node": {{2, 5, 0, -1, 1, instanceAdmitted}, {1, 5, 3, 1, 1, instanceWaits}, {1, 5, 5, 4, 1, instanceAdmitted}, {2, 5, 6, 5, 1, instanceRefused}},
		"the one that stays is restarted later":             {{1, 5, 0, -1, 0, instanceAdmitted}, {2, 5, 3, 1, 0, instanceWaits}, {2, 5, 5, 4, 0, instanceRefused}, {3, 5, 9, -1, 0, instanceAdmitted}, {2, 5, 10, 9, 0, instanceRefused}},
	} {
		t.Run(name, func(t *testing.T) {
			var l instances
			for i, g := range list {
				at := func(s int) time.Time { return begin.Add(time.Duration(s) * time.Second) }
				got := l.greet(instance{g.epoch, g.joined}, contact{g.stream >= 0, at(g.stream), g.copied != 0, g.copied, 0}, at(g.at), timeout*time.Second)
				if got != g.want {
					t.Errorf("greeting %d of epoch %d: answer %d, want %d: %+v", i, g.epoch, got, g.want, l)
				}
			}
		})
	}
}

// TestInstanceThatAnswers: after a start this node has a session with an instance that does not follow it yet. Another
// instance waits, whether the first one has greeted or not.
func TestInstanceThatAnswers(t *testing.T) {
	const timeout = 10 * time.Second
	first, second := instance{epoch: 1}, instance{epoch: 2}
	begin := time.Now()
	for _, greeted := range []bool{false, true} {
		for _, runs := range []bool{false, true} {
			var l instances
			greet := func(in instance, c contact, after time.Duration, want instanceAdmission) {
				t.Helper()
				if got := l.greet(in, c, begin.Add(after), timeout); got != want {
					t.Errorf("the first has greeted: %v, runs on: %v; epoch %d after %v: answer %d, want %d", greeted, runs, in.epoch, after, got, want)
				}
			}
			if greeted {
				greet(first, contact{answers: 1}, 0, instanceAdmitted)
			}
			greet(second, contact{answers: 1}, 0, instanceWaits)
			greet(second, contact{answers: 1}, time.Second, instanceWaits)
			if runs {
				greet(first, contact{answers: 1}, 2*time.Second, instanceAdmitted)
				greet(second, contact{answers: 1, follows: true, since: begin.Add(2 * time.Second)}, 3*time.Second, instanceRefused)
			} else {
				greet(second, contact{answers: 1}, timeout, instanceAdmitted)
			}
		}
	}
}

// TestGreetedEarly: a node can connect before this one has read its list of peers. A second machine with its name is
// detected all the same.
func TestGreetedEarly(t *testing.T) {
	s := newSet(t)
	if err := s.admit("b", transport.Hello{Node: "b", Epoch: 1}); err != nil {
		t.Fatal(err)
	}
	s.followers.sentUpTo("b", 1)
	if err := s.admit("b", transport.Hello{Node: "b", Epoch: 2}); !errors.Is(err, transport.ErrContested) {
		t.Errorf("a second machine is admitted beside the first one: %v", err)
	}
}
