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
	const patience = 10
	begin := time.Now()
	type greeting struct {
		epoch  uint64
		joined symlinktree.Stamp
		at     int // seconds after the beginning
		stream int // since when there is a connection to the admitted one; -1: there is none
		copied bool
		want   admission
	}
	for name, list := range map[string][]greeting{
		"joined a moment ago":                   {{1, 5, 0, 0, false, instanceAdmitted}, {1, 6, 1, 0, false, instanceAdmitted}},
		"restart":                               {{1, 5, 0, -1, false, instanceAdmitted}, {2, 5, 3, -1, false, instanceAdmitted}, {2, 5, 9, -1, false, instanceAdmitted}},
		"greets again":                          {{1, 5, 0, -1, false, instanceAdmitted}, {1, 5, 3, 1, false, instanceAdmitted}},
		"restart after a power cut, half open":  {{1, 5, 0, -1, false, instanceAdmitted}, {2, 5, 3, 1, false, instanceWaits}, {2, 5, 4, -1, false, instanceWaits}, {2, 5, 14, -1, false, instanceAdmitted}},
		"a stream that cannot be ended":         {{1, 5, 0, -1, false, instanceAdmitted}, {2, 5, 3, 1, false, instanceWaits}, {2, 5, 4, 1, false, instanceWaits}, {2, 5, 14, 1, false, instanceAdmitted}},
		"late greeting of an ended one":         {{1, 5, 0, -1, false, instanceAdmitted}, {2, 5, 3, -1, false, instanceAdmitted}, {1, 5, 4, 3, false, instanceWaits}, {2, 5, 5, -1, false, instanceAdmitted}, {2, 5, 30, 5, false, instanceAdmitted}},
		"clone":                                 {{1, 5, 0, -1, false, instanceAdmitted}, {2, 5, 3, 1, false, instanceWaits}, {1, 5, 4, -1, false, instanceAdmitted}, {2, 5, 5, 4, false, instanceRefused}, {2, 5, 50, 4, false, instanceRefused}, {1, 5, 60, -1, false, instanceAdmitted}},
		"old machine beside its replacement":    {{1, 9, 0, -1, false, instanceAdmitted}, {2, 5, 3, 1, false, instanceWaits}, {2, 5, 5, 4, false, instanceRefused}},
		"replacement joins beside the old one":  {{1, 5, 0, -1, false, instanceAdmitted}, {2, 9, 3, 1, false, instanceWaits}, {2, 9, 5, 4, false, instanceAdmitted}, {1, 5, 6, 5, false, instanceRefused}},
		"... and the others copy the old one":   {{1, 5, 0, -1, true, instanceAdmitted}, {2, 9, 3, 1, true, instanceWaits}, {2, 9, 5, 4, true, instanceRefused}, {1, 5, 6, -1, true, instanceAdmitted}},
		"the one that stays is restarted later": {{1, 5, 0, -1, false, instanceAdmitted}, {2, 5, 3, 1, false, instanceWaits}, {2, 5, 5, 4, false, instanceRefused}, {3, 5, 9, -1, false, instanceAdmitted}, {2, 5, 10, 9, false, instanceRefused}},
	} {
		t.Run(name, func(t *testing.T) {
			var l instances
			for i, g := range list {
				at := func(s int) time.Time { return begin.Add(time.Duration(s) * time.Second) }
				got := l.greet(instance{g.epoch, g.joined}, contact{g.stream >= 0, at(g.stream), g.copied}, at(g.at), patience*time.Second)
				if got != g.want {
					t.Errorf("greeting %d of epoch %d: answer %d, want %d: %+v", i, g.epoch, got, g.want, l)
				}
			}
		})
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
