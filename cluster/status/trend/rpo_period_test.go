package trend

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// A month of random lags, stops and changes of the primary gives the figures that a list of all its seconds gives.
func TestMonthMatchesEachSecond(t *testing.T) {
	random := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	seconds := func(most int) time.Duration { return time.Duration(1+random.IntN(most)) * time.Second }
	w := newWorld(t)
	n := w.boot("a")
	var risks []time.Duration // at the end of each known second
	var unknown time.Duration
	for w.elapsed < 30*day {
		quiet, lag := seconds(7200), seconds(600)
		n.idle(quiet)
		risks = append(risks, make([]time.Duration, quiet/time.Second)...)
		n.lag(lag)
		for age := time.Second; age <= lag; age += time.Second {
			risks = append(risks, age)
		}
		if random.IntN(100) == 0 {
			n.stop()
			pause := seconds(20000)
			w.elapsed += pause
			unknown += pause
			n = w.boot([]string{"a", "b"}[random.IntN(2)])
		}
	}
	n.stop()
	slices.Sort(risks)
	inTarget, _ := slices.BinarySearch(risks, testTarget*time.Second+1)
	f := w.period("").Figures()
	wantTimes(t, f, time.Duration(inTarget)*time.Second, time.Duration(len(risks)-inTarget)*time.Second, unknown)
	if worst := risks[len(risks)-1]; f.Worst != worst {
		t.Errorf("the worst is %v, want %v", f.Worst, worst)
	}
	p99 := risks[len(risks)*99/100]
	if ratio := f.P99.Seconds() / p99.Seconds(); ratio < 0.99 || ratio > 1.2 {
		t.Errorf("the 99th percentile is %v, want %v or at most a fifth more", f.P99, p99)
	}
}

func TestShortPeakStays(t *testing.T) {
	w := newWorld(t)
	n := w.boot("a")
	n.idle(45 * day)
	n.lag(302 * time.Second)
	peakEnd := w.now()
	n.idle(44 * day)
	n.stop()
	p := w.period("")
	f := p.Figures()
	if f.Worst != 302*time.Second || f.Outside != 2*time.Second || f.P99 != 0 || !f.WorstEnd.Equal(peakEnd) {
		t.Errorf("the figures are %+v, want a peak of 302 s at %v", f, peakEnd)
	}
	if c := NewRPOChart(p.Steps(240), testTarget*time.Second); c.Peak != f.Worst || c.Outside == "" || c.Unknown != "" {
		t.Errorf("the chart lacks the peak: %+v", c)
	}
}

// A write that the copy has fetched before the next sample was at risk for up to the whole interval.
func TestPeakBetweenSamples(t *testing.T) {
	w := newWorld(t)
	n := w.boot("a")
	n.idle(time.Hour)
	n.meter.Changed("r0", n.uptime())
	w.elapsed += 7 * time.Second
	n.written++
	n.idle(time.Hour)
	n.stop()
	if f := w.period("").Figures(); f.Worst != 7*time.Second {
		t.Errorf("the worst is %v, want 7s", f.Worst)
	}
}

func TestUnknownIsNeverGood(t *testing.T) {
	t.Run("no record", func(t *testing.T) {
		w := newWorld(t)
		w.elapsed = day
		f := w.period("a").Figures()
		wantTimes(t, f, 0, 0, day)
		if f.Measured || f.HasP99 {
			t.Errorf("there are figures without a record: %+v", f)
		}
	})
	t.Run("unknown samples", func(t *testing.T) {
		w := newWorld(t)
		n := w.boot("a")
		for _, hole := range []time.Duration{5 * time.Second, time.Hour} {
			n.idle(time.Minute)
			n.meter.Add("r0", n.uptime(), RPOSample{})
			w.elapsed += hole
		}
		n.idle(time.Minute)
		n.stop()
		wantTimes(t, w.period("").Figures(), 3*time.Minute, 0, time.Hour+5*time.Second)
	})
	t.Run("killed marsd", func(t *testing.T) {
		w := newWorld(t)
		w.boot("a").idle(day)
		recorded := w.events[len(w.events)-1].Time.Sub(rpoStart)
		if day-recorded > usualInterval {
			t.Errorf("the kill has cost %v", day-recorded)
		}
		if p := w.period("a"); p.Until.Sub(rpoStart) != recorded {
			t.Errorf("while the next record is not due the period ends at %v, want the last record", p.Until)
		}
		wantTimes(t, w.period("").Figures(), recorded, 0, day-recorded)
		w.elapsed += time.Hour // it seems to run, and records nothing
		wantTimes(t, w.period("a").Figures(), recorded, 0, w.elapsed-recorded)
	})
}

func TestWithoutStandby(t *testing.T) {
	for _, tc := range []struct {
		name          string
		sample        RPOSample
		lasts, missed time.Duration
	}{
		{"a reboot of the secondary", RPOSample{Target: testTarget, Stranded: true}, 2 * time.Minute, 0},
		{"a secondary that stays away", RPOSample{Target: testTarget, Stranded: true}, time.Hour, 55 * time.Minute},
		{"mode sync", RPOSample{Stranded: true}, time.Minute, time.Minute},
		{"no copy", RPOSample{Target: testTarget, Stranded: true, NoCopy: true}, time.Minute, time.Minute},
		{"no automatic failover", RPOSample{Target: testTarget}, time.Hour, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newWorld(t)
			n := w.boot("a")
			tc.sample.NoStandby = true
			for range 2 {
				for range tc.lasts / time.Second {
					n.report(tc.sample)
					w.elapsed += time.Second
				}
				n.idle(time.Minute)
			}
			n.stop()
			f := w.period("").Figures()
			wantTimes(t, f, w.elapsed-2*tc.missed, 2*tc.missed, 0)
			if f.NoStandby != 2*tc.lasts || f.HasP99 == tc.sample.NoCopy {
				t.Errorf("the figures are %+v, want twice %v without a standby", f, tc.lasts)
			}
		})
	}
}

func TestEachTargetCountsForItsTime(t *testing.T) {
	w := newWorld(t)
	n := w.boot("a")
	n.idle(time.Minute)
	n.lag(100 * time.Second)
	n.report(RPOSample{Seconds: 1, Target: 10})
	w.elapsed += 19 * time.Second
	n.stop()
	f := w.period("").Figures()
	wantTimes(t, f, 169*time.Second, 10*time.Second, 0)
	if want := []time.Duration{testTarget * time.Second, 10 * time.Second}; !slices.Equal(f.Targets, want) {
		t.Errorf("the targets are %v, want %v", f.Targets, want)
	}
}

// After a forced failover both sides record. That time counts once, and by the worse side.
func TestTwoPrimaries(t *testing.T) {
	w := newWorld(t)
	a, b := w.boot("a"), w.boot("b")
	for range time.Hour / time.Second {
		a.report(RPOSample{Target: testTarget})
		b.report(RPOSample{Target: testTarget, NoCopy: true, Stranded: true, NoStandby: true})
		w.elapsed += time.Second
	}
	a.stop()
	b.stop()
	wantTimes(t, w.period("").Figures(), 0, time.Hour, 0)
}

func TestWrongClocks(t *testing.T) {
	for name, errors := range map[string][3]time.Duration{
		"ahead for a while":  {0, 400 * day, 0},
		"behind for a while": {0, -400 * day, 0},
		"ahead at first":     {8 * time.Hour, 0, 0},
		"still ahead":        {0, 0, 8 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			n := w.boot("a")
			for _, n.clockError = range errors {
				n.lag(10 * time.Minute)
				n.idle(50 * time.Minute)
			}
			n.stop()
			wantTimes(t, w.period("").Figures(), 165*time.Minute, 15*time.Minute, 0)
		})
	}
}

// The two clocks are never read at the same instant. That is no unknown time.
func TestJitterLeavesNoGap(t *testing.T) {
	w := newWorld(t)
	n := w.boot("a")
	for _, n.clockError = range []time.Duration{0, 40 * time.Millisecond, 300 * time.Millisecond, 0} {
		n.idle(time.Hour)
	}
	n.clockError = 100 * time.Millisecond
	n.stop()
	if f := NewRPOHistory(w.events, w.now().Add(time.Second)).Period("r0", "", rpoStart, w.now()).Figures(); f.Unknown != 0 {
		t.Errorf("%v are unknown", f.Unknown)
	}
}

func TestRecreatedResourceBeginsAnew(t *testing.T) {
	w := newWorld(t)
	n := w.boot("a")
	n.idle(time.Minute)
	n.lag(time.Hour)
	n.meter.End("r0", n.uptime())
	w.elapsed += day
	n.meter.Begin("r0", n.uptime(), func() (time.Duration, bool) { return 20 * time.Second, true })
	n.idle(time.Hour)
	n.stop()
	wantTimes(t, w.period("").Figures(), time.Hour, 0, 20*time.Second)
}

// If a resource is deleted and created between two samples, the last record of the old one ends after the creation.
func TestRecreatedBetweenTwoSamples(t *testing.T) {
	w := newWorld(t)
	n := w.boot("a")
	n.lag(10 * time.Minute)
	n.meter.End("r0", n.uptime())
	n.meter.Begin("r0", n.uptime(), func() (time.Duration, bool) { return 20 * time.Second, true })
	n.idle(time.Hour)
	n.stop()
	wantTimes(t, w.period("").Figures(), time.Hour, 0, 20*time.Second)
}

// A marsd that restarts soon after the creation tells its time again, by a clock that can differ a little.
func TestRestartIsNoRecreation(t *testing.T) {
	w := newWorld(t)
	n := w.boot("a")
	n.meter.End("r0", n.uptime())
	n.create("r1") // so that the first record of r0 is not stored at once
	n.create("r0")
	n.lag(8 * time.Second)
	n.meter.End("r0", n.uptime())
	n.meter.Begin("r0", n.uptime(), func() (time.Duration, bool) { return 7900 * time.Millisecond, true })
	n.idle(time.Hour)
	n.stop()
	if f := w.period("").Figures(); f.Worst != 8*time.Second {
		t.Errorf("the worst is %v, want the 8s before the restart", f.Worst)
	}
}

func TestOddSamples(t *testing.T) {
	for _, seconds := range []float64{-1, 1e300, math.Inf(1)} {
		w := newWorld(t)
		n := w.boot("a")
		n.report(RPOSample{Seconds: seconds, Target: testTarget})
		w.elapsed += time.Minute
		n.stop()
		f := w.period("").Figures()
		if f.Unknown != 0 || (f.Outside == time.Minute) != (seconds > 0) {
			t.Errorf("an age of %v gives %+v", seconds, f)
		}
	}
}
