package autorole

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// A slow disk explains a long call, also if it is fast again when the call ends.
func TestCallIsJudgedByItsLargestDelay(t *testing.T) {
	const slow = 15 * time.Second
	for name, c := range map[string]struct {
		slowFrom, slowUntil time.Duration
		answer              time.Duration
		wantEnd, wantDelay  time.Duration
	}{
		"fast disks":                    {answer: time.Second, wantEnd: time.Second},
		"fast disks without an answer":  {answer: time.Hour, wantEnd: swapLimit},
		"slow at the start":             {slowUntil: time.Second, answer: 7 * time.Second, wantEnd: 7 * time.Second, wantDelay: slow},
		"slow in the middle, no answer": {slowFrom: time.Second, slowUntil: 3 * time.Second, answer: time.Hour, wantEnd: swapLimit + slow, wantDelay: slow},
	} {
		synctest.Test(t, func(t *testing.T) {
			call, cancel := context.WithTimeout(t.Context(), c.answer)
			defer cancel()
			began := time.Now()
			delay := awaitLimit(call, func() time.Duration {
				if age := time.Since(began); age >= c.slowFrom && age < c.slowUntil {
					return slow
				}
				return 0
			})
			if end := time.Since(began); end != c.wantEnd || delay != c.wantDelay {
				t.Errorf("%s: the call ends after %v with the delay %v, want %v and %v", name, end, delay, c.wantEnd, c.wantDelay)
			}
		})
	}
}
