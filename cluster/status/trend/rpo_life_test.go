package trend

import (
	"testing"
	"time"

	"mars/internal/testkit/mutants"
)

var withoutCopy = RPOSample{Target: testTarget, NoCopy: true, Stranded: true, NoStandby: true}

// bootNew starts a node that has just created r0.
func (w *world) bootNew(name string) *node {
	n := w.boot(name)
	n.meter.End("r0", n.uptime())
	n.create("r0")
	return n
}

// alone lets time pass in which no other member has a usable copy.
func (n *node) alone(d time.Duration) {
	n.report(withoutCopy)
	n.elapsed += d
	n.report(withoutCopy)
}

func wantUnprotected(t *testing.T, f RPOFigures, want time.Duration) {
	t.Helper()
	if f.Unprotected.Round(time.Second) != want {
		t.Errorf("%v are not yet protected, want %v", f.Unprotected, want)
	}
}

// Only the first time without a copy is neither met nor missed, also if one batch has them all.
func TestNotYetProtected(t *testing.T) {
	w := newWorld(t)
	n := w.bootNew("a")
	n.alone(2 * time.Second)
	for range 2 {
		n.report(RPOSample{Target: testTarget, NoStandby: true})
		w.elapsed += time.Second
		n.alone(time.Second)
	}
	n.stop()
	f := w.period("").Figures()
	wantUnprotected(t, f, 2*time.Second)
	wantTimes(t, f, 2*time.Second, 2*time.Second, 0)
}

// A small resource can have its copy before the first sample. That leaves no unknown time, however short.
func TestCopyBeforeTheFirstSample(t *testing.T) {
	w := newWorld(t)
	n := w.boot("a")
	n.meter.End("r0", n.uptime())
	w.elapsed += time.Minute
	n.meter.Begin("r0", n.uptime(), func() (time.Duration, bool) { return time.Second, true })
	n.idle(time.Hour)
	n.stop()
	wantTimes(t, w.period("").Figures(), time.Hour, 0, 0)
}

// While a member joins, a sample can be unknown. The time in which marsd was down stays unknown.
func TestHolesBeforeTheFirstCopy(t *testing.T) {
	w := newWorld(t)
	n := w.bootNew("a")
	n.alone(time.Minute)
	n.stop()
	w.elapsed += time.Hour
	n = w.boot("a")
	n.alone(time.Minute)
	n.meter.Add("r0", n.uptime(), RPOSample{})
	w.elapsed += time.Second
	n.idle(time.Hour)
	n.stop()
	f := w.period("").Figures()
	wantUnprotected(t, f, 121*time.Second)
	wantTimes(t, f, time.Hour, 0, time.Hour)
}

// The creator can die before it has stored that the copy is complete. Its successor is not a new resource.
func TestSuccessorWithoutACopyMisses(t *testing.T) {
	w := newWorld(t)
	a := w.bootNew("a")
	a.alone(time.Minute)
	a.stop()
	w.elapsed += 20 * time.Second
	b := w.boot("b")
	b.alone(time.Hour)
	b.stop()
	f := w.period("").Figures()
	wantUnprotected(t, f, time.Minute)
	wantTimes(t, f, 0, time.Hour, 20*time.Second)
}

// The report of an earlier period has no figures from the time after its end.
func TestPeriodThatHasEnded(t *testing.T) {
	w := newWorld(t)
	n := w.boot("a")
	n.idle(day)
	n.stop()
	n = w.boot("a")
	n.lag(10 * time.Minute)
	life := NewRPOHistory(w.events, w.now()).Lives("r0", time.Time{})[0]
	p := life.Period("a", rpoStart, rpoStart.Add(12*time.Hour+time.Minute))
	if length := p.Until.Sub(p.From); length < 12*time.Hour+time.Minute || length > 12*time.Hour+time.Minute+usualInterval {
		t.Errorf("the period lasts from %v to %v", p.From, p.Until)
	}
	wantTimes(t, p.Figures(), p.Until.Sub(p.From), 0, 0)
}

// A deleted resource keeps its figures. Its successor does not get them, even before it has a record of its own.
func TestLivesOfAName(t *testing.T) {
	w := newWorld(t)
	n := w.boot("a")
	n.lag(10 * time.Minute)
	n.stop()
	created := w.now().Add(-time.Second)
	w.elapsed += 3 * time.Second
	lives := NewRPOHistory(w.events, w.now()).Lives("r0", created)
	if len(lives) != 2 {
		t.Fatalf("the name has %d lives", len(lives))
	}
	end, _ := lives[0].Last()
	wantTimes(t, lives[0].Period("", rpoStart, end).Figures(), 5*time.Minute, 5*time.Minute, 0)
	wantTimes(t, lives[1].Period("a", rpoStart, w.now()).Figures(), 0, 0, 4*time.Second)
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, mutants.Group{
		Run: "TestNotYetProtected$|TestHolesBeforeTheFirstCopy$|TestSuccessorWithoutACopyMisses$|TestPeriodThatHasEnded$|" +
			"TestLivesOfAName$|TestEndsInTheEventLog$|TestRiskOfTheSiteIsRecorded$",
		Mutants: []mutants.Mutant{
			{Name: "the initial sync misses the target", In: "trend.RPOMeter.count", Old: "!p.NoCopy && !t.hadCopy", New: "false"},
			{Name: "the downtime of marsd is not yet protected",
				In: "trend.RPOLife.beforeFirstCopy", Old: "r.begin.Sub(reached) <= longestHole", New: "true"},
			{Name: "a successor is not yet protected", In: "trend.RPOLife.beforeFirstCopy", Old: "r.node != creator", New: `creator == ""`},
			{Name: "a period has later records", In: "trend.RPOLife.Period", Old: " && r.begin.Before(until)", New: ""},
			{Name: "a new resource has the figures of a deleted one", In: "trend.RPOHistory.Lives", Old: "note(created, h.now)", New: ""},
			{Name: "an unobserved problem ends",
				In: "trend.observer.problems", Old: "o.noteUnobserved(p, outcome, now)",
				New: "events = append(events, o.end(p, status.Outcome{}, now))"},
			{Name: "the best copy stands for the loss of a site", In: "trend.riskSampler.add", Old: "RPOSample(siteRisk)", New: "RPOSample(risk)"},
		},
	})
}
