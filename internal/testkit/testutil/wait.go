// Package testutil has helpers for the tests of all packages.
package testutil

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// Timeout is the time limit for tests that wait for another goroutine or process of this machine. It is long enough
// for a busy machine.
const Timeout = 2 * time.Minute

const (
	// pollShare is how many times longer WaitFor pauses than the condition has taken. A condition that starts a program
	// would otherwise use a third of a processor.
	pollShare = 10
	// maxPause limits that pause.
	maxPause = 400 * time.Millisecond
)

// WaitFor polls cond, at first every millisecond, until it is true, and fails the test with what after the deadline. Tests
// use it instead of sleeping. While the machine is overloaded, time counts in part only: everything takes longer then.
func WaitFor(t testing.TB, deadline time.Duration, what string, cond func() bool) {
	t.Helper()
	if err := Poll(deadline, what, cond); err != nil {
		t.Fatalf("%v", err)
	}
}

// Poll is WaitFor outside a test.
func Poll(deadline time.Duration, what string, cond func() bool) error {
	begin := time.Now()
	left, last := deadline, begin
	for pause := time.Millisecond; ; pause = min(pause*2, 50*time.Millisecond) {
		asked := time.Now()
		if cond() {
			return nil
		}
		now := time.Now()
		left, last = left-time.Duration(float64(now.Sub(last))/overload()), now
		if left < 0 {
			return fmt.Errorf("not reached within %v: %s", now.Sub(begin).Round(time.Millisecond), what)
		}
		time.Sleep(max(pause, min(pollShare*now.Sub(asked), now.Sub(begin)/4, maxPause)))
	}
}

// Extended returns a time limit that counts for a machine without overload, as long as this machine needs at present.
func Extended(limit time.Duration) time.Duration { return time.Duration(float64(limit) * overload()) }

// loadSample is the last result of overload.
var loadSample struct {
	sync.Mutex
	at     time.Time
	factor float64
}

// overload returns how many times more programs want to run than this machine can take without a delay that a test would
// notice, 1 or more.
func overload() float64 {
	s := &loadSample
	s.Lock()
	defer s.Unlock()
	if now := time.Now(); now.Sub(s.at).Abs() > time.Second { // in a test with fake time it can also be earlier
		b, _ := os.ReadFile("/proc/loadavg")
		average, _, _ := strings.Cut(string(b), " ")
		load, _ := strconv.ParseFloat(average, 64)
		s.at, s.factor = now, max(1, load/float64(4*runtime.NumCPU()))
	}
	return s.factor
}

// Seed returns the seed of a randomised test: MARS_SEED if set, otherwise always 1 in the short tier, which thus gives
// the same result each time, and a new one in the other tiers. It logs the seed, so that a failure can be repeated.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed := uint64(time.Now().UnixNano())
	if Short() {
		seed = 1
	}
	if s := os.Getenv("MARS_SEED"); s != "" {
		v, err := strconv.ParseUint(s, 0, 64)
		if err != nil {
			t.Fatalf("MARS_SEED=%q: %v", s, err)
		}
		seed = v
	}
	t.Logf("seed %d (repeat with MARS_SEED=%d)", seed, seed)
	return seed
}
