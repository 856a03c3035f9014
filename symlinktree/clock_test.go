package symlinktree

import (
	"errors"
	"math"
	"sync"
	"testing"
	"time"

	"mars/internal/format/value"
)

func TestStampText(t *testing.T) {
	for s, want := range map[Stamp]string{1: "0.000000001", testNow + 5: "1800000000.000000005", 1_000_000_000: "1.000000000", -1: "-1.999999999", math.MaxInt64: "9223372036.854775807"} {
		if s.String() != want {
			t.Errorf("%d is formatted as %s, want %s", int64(s), s, want)
		}
		if back, err := value.ParseStamp(want); s > 0 && (err != nil || back != s) {
			t.Errorf("%s is parsed as %d, %v", want, int64(back), err)
		}
	}
	for _, v := range []string{"", "1", "1.", "1.5", ".000000000", "1.0000000000", "01.000000000", "1.00000000x", "-1.000000000", "9223372036.854775808", "99999999999.000000000", "1,000000000"} {
		if s, err := value.ParseStamp(v); err == nil {
			t.Errorf("value.ParseStamp(%q) = %v, want an error", v, s)
		}
	}
	for _, tc := range []struct {
		at   time.Time
		want Stamp
	}{
		{time.Unix(-5, 0), 1}, {time.Unix(0, 0), 1}, {time.Unix(0, 7), 7}, {time.Unix(1<<40, 0), math.MaxInt64}, {testNow.Time(), testNow},
	} {
		if got := stampOf(tc.at); got != tc.want {
			t.Errorf("stampOf(%v) = %d, want %d", tc.at, got, tc.want)
		}
	}
}

// A Clock never returns the same timestamp twice or an earlier one, whatever the real clock does. Observe moves it
// forward, up to MaxFuture ahead of the real clock.
func TestClock(t *testing.T) {
	real := &fakeReal{at: testNow}
	c := NewClock(real.now)
	a, b := c.Now(), c.Now()
	if a != testNow || b != a+1 {
		t.Errorf("with a real clock that stands still: %v, %v; want %v and the next one", a, b, testNow)
	}
	real.at = testNow - Stamp(time.Hour)
	if s := c.Now(); s != b+1 {
		t.Errorf("after the real clock was set back: %v, want %v", s, b+1)
	}
	if err := c.Observe(testNow + Stamp(time.Hour)); err != nil {
		t.Fatal(err)
	}
	if s := c.Now(); s != testNow+Stamp(time.Hour)+1 {
		t.Errorf("after observing a later timestamp: %v, want the next one", s)
	}
	if err := c.Observe(5); err != nil {
		t.Fatal(err)
	}
	before := c.Now()
	limit := real.at + Stamp(MaxFuture)
	if err := c.Observe(limit + 1); !errors.Is(err, errFuture) {
		t.Errorf("timestamp beyond MaxFuture: %v, want ErrFuture", err)
	}
	if s := c.Now(); s != before+1 {
		t.Errorf("the refused timestamp has moved the clock to %v", s)
	}
	if err := c.Observe(limit); err != nil {
		t.Errorf("timestamp exactly at MaxFuture: %v", err)
	}
	real.at = testNow + Stamp(365*24*time.Hour)
	if s := c.Now(); s != real.at {
		t.Errorf("the real clock is ahead at %v, but Now returns %v", real.at, s)
	}
	if c := NewClock(func() time.Time { return time.Unix(1<<40, 0) }); c.Limit() <= 0 {
		t.Error("Limit overflows")
	}
}

// Concurrent calls of Now never return the same timestamp twice.
func TestClockIsStrict(t *testing.T) {
	c := NewClock(time.Now)
	const workers, each = 8, 2000
	lists := make([][]Stamp, workers)
	var wg sync.WaitGroup
	for w := range workers {
		wg.Go(func() {
			for range each {
				s := c.Now()
				c.Observe(s + 3)
				lists[w] = append(lists[w], s)
			}
		})
	}
	wg.Wait()
	seen := make(map[Stamp]bool)
	for _, l := range lists {
		for i, s := range l {
			if seen[s] || (i > 0 && s <= l[i-1]) {
				t.Fatalf("timestamp %v was returned twice or out of order", s)
			}
			seen[s] = true
		}
	}
}

// A machine has booted with its clock far ahead, and has written timestamps that no peer accepts. When its clock is
// corrected, these links are not rewritten repeatedly. As soon as a peer confirms the time, they get current
// timestamps.
func TestClockWasAhead(t *testing.T) {
	real := &fakeReal{at: testNow + Stamp(40*24*time.Hour)}
	tr := open(t, t.TempDir(), Options{Clock: NewClock(real.now)})
	const beat = "actual-me/time"
	if _, err := tr.Merge("p", []Entry{{Path: "actual-p/time", Value: "1", Stamp: testNow}, {Path: "ips/ip-p", Value: "10.0.0.1", Stamp: testNow + 7}}); err != nil {
		t.Fatal(err)
	}
	set(t, tr, beat, "1", "resource-r/size", "4096")
	real.at = testNow + Stamp(time.Second)
	set(t, tr, beat, "2")
	seq := tr.Seq()
	for range 3 { // as an inotify event does
		tr.mu.Lock()
		_, err := tr.reconcile(beat, true)
		tr.mu.Unlock()
		if err != nil {
			t.Fatal(err)
		}
	}
	if now := tr.Seq(); now != seq {
		t.Errorf("%d changes of an unchanged link", now-seq)
	}

	old := []Entry{{Path: "resource-r/size", Value: "1", Stamp: testNow}, {Path: "actual-p/time", Value: "2", Stamp: testNow + Stamp(time.Second)}}
	if _, err := tr.Merge("p", old); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{beat: "2", "resource-r/size": "4096"} {
		if e, _ := tr.Entry(path); e.Value != want || e.Stamp <= testNow+7 || e.Stamp > real.at+1000 {
			t.Errorf("%+v, want %s with a current timestamp", e, want)
		}
	}
	if now := tr.Clock().Now(); now > real.at+1000 {
		t.Errorf("the clock is still at %v", now)
	}
	agree(t, tr)
}

// A clock that is set back by mistake changes no timestamps: the current timestamps of peers are later, and their old
// ones prove nothing.
func TestClockSetBackByMistake(t *testing.T) {
	real := &fakeReal{at: testNow}
	tr := open(t, t.TempDir(), Options{Clock: NewClock(real.now)})
	if _, err := tr.Merge("p", []Entry{{Path: "actual-p/time", Value: "1", Stamp: testNow}}); err != nil {
		t.Fatal(err)
	}
	set(t, tr, "resource-r/size", "4096")
	real.at -= Stamp(40 * 24 * time.Hour)
	before := disk(t, tr.Root())
	for _, e := range []Entry{{Path: "actual-p/time", Value: "2", Stamp: testNow + 5}, {Path: "actual-p/time", Value: "0", Stamp: real.at}, {Path: "actual-p/tree", Value: "0.1", Stamp: real.at}} {
		tr.Merge("p", []Entry{e})
	}
	after := disk(t, tr.Root())
	delete(after, "actual-p/tree")
	if d := diff(before, after); d != "" {
		t.Error(d)
	}
	if now := tr.Clock().Now(); now <= testNow {
		t.Errorf("timestamp %v after %v", now, testNow)
	}
}
