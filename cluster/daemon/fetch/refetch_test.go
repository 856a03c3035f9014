package fetch

import (
	"testing"
	"time"

	"mars/cluster/plan"
	"mars/internal/sys/wait"
	"mars/logfile"
)

func TestRefetches(t *testing.T) {
	begin := time.Unix(1000, 0)
	l := log(3, "a")
	state := sourceState{pos: 100, final: -1}
	giveUp := func() (*refetches, time.Time) {
		r := &refetches{retry: wait.Backoff{Min: 5 * time.Second, Max: time.Minute}}
		for n := range plan.MaxRefetches {
			if got := r.count(l, 40, state, begin); got != n {
				t.Fatalf("after %d tries %d count", n, got)
			}
			r.add(l, 40, state, begin)
		}
		return r, begin
	}
	for _, c := range []struct {
		name  string
		log   int
		at    int64
		now   sourceState
		after time.Duration
		want  int
	}{
		{"no more tries", 3, 40, state, 59 * time.Second, plan.MaxRefetches},
		{"slowly again", 3, 40, state, time.Minute, plan.MaxRefetches - 1},
		{"the source has grown, soon after", 3, 40, sourceState{110, -1}, time.Second, plan.MaxRefetches},
		{"the source has grown", 3, 40, sourceState{110, -1}, 20 * time.Second, plan.MaxRefetches - 1},
		{"the source has shrunk", 3, 40, sourceState{90, -1}, 0, 0},
		{"the source was left for another log", 3, 40, sourceState{100, 100}, 0, 0},
		{"another place", 3, 60, state, 0, 0},
		{"another log", 4, 40, state, 0, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, last := giveUp()
			if got := r.count(log(c.log, "a"), c.at, c.now, last.Add(c.after)); got != c.want {
				t.Errorf("%d tries count, want %d", got, c.want)
			}
		})
	}
	// Tries stay rare as long as the damage lasts; a changed source is tried at once.
	r, now := giveUp()
	for i := range 10 {
		now = now.Add(time.Minute)
		if got := r.count(l, 40, state, now); got != plan.MaxRefetches-1 {
			t.Fatalf("%d tries count, want one less than replicaplan.MaxRefetches", got)
		}
		r.add(l, 40, state, now)
		if got := r.count(l, 40, sourceState{pos: state.pos + 1, final: -1}, now.Add(59*time.Second)); got < plan.MaxRefetches && i > 0 {
			t.Fatal("a source that grows is asked too often")
		}
	}
	state = sourceState{pos: 50, final: 50}
	r.add(l, 40, state, now)
	if got := r.count(l, 40, state, now); got != 1 {
		t.Errorf("a new source: %d tries count, want 1", got)
	}
}

func log(seq int, host string) logfile.Name { return logfile.Name{Seq: seq, Host: host} }
