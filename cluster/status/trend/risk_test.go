package trend

import (
	"testing"
	"time"

	"mars/cluster/status"
	"mars/internal/storage/eventlog"
	"mars/logfile"
	"mars/symlinktree"
)

// stepSeconds advances the clock by one second at a time. In each second, marsd writes its heartbeat and the recorder
// takes a step.
func (r *recorded) stepSeconds(seconds int) {
	r.t.Helper()
	for range seconds {
		r.now = r.now.Add(time.Second)
		r.put("actual-a/time", symlinktree.Stamp(r.now.UnixNano()).String())
		if err := r.Step(); err != nil {
			r.t.Fatal(err)
		}
	}
}

// finishRiskHistory closes the sampler, and reads its measurements back from the event log.
func (r *recorded) finishRiskHistory() *RPOHistory {
	r.t.Helper()
	if err := r.risk.close(r.now); err != nil {
		r.t.Fatal(err)
	}
	events, err := eventlog.At(r.src.FS, r.src.Root, "a").Read(eventlog.Filter{Kinds: []eventlog.Kind{eventlog.Measurement}})
	if err != nil {
		r.t.Fatal(err)
	}
	return NewRPOHistory(events, r.now)
}

// Time counts as recorded only while marsd runs, and only on the primary. A resource that does not change costs no sample.
func TestRiskIsRecordedWhileWatched(t *testing.T) {
	r := newRecorded(t)
	began := r.now
	r.risk = newRiskSampler(r.src, func() time.Duration { return r.now.Sub(began) })
	samples := 0
	r.risk.cpuTime = func() time.Duration { samples++; return 0 }
	r.stepSeconds(101)
	r.now = r.now.Add(time.Hour) // the machine is frozen
	r.stepSeconds(51)
	if samples > 0 {
		t.Errorf("idle resources have cost %d samples apart from their checks", samples/2)
	}
	r.put("resource-r1/data-b", "/dev/x")
	r.put("resource-r1/primary", "b")
	r.stepSeconds(50)
	history := r.finishRiskHistory()
	for res, want := range map[string]time.Duration{"r0": 200 * time.Second, "r1": 151 * time.Second} {
		if f := history.Period(res, "", began, r.now).Figures(); f.NoCopy != want || f.Within != 0 {
			t.Errorf("%s, which has one copy: %+v, want %v without another copy", res, f, want)
		}
	}
}

// create-resource names the primary before it writes the link that dates the resource. A sample between the two must not
// make the time before the creation a part of the report.
func TestSampleDuringCreationKeepsItsTime(t *testing.T) {
	r := newRecorded(t)
	began := r.now
	r.risk = newRiskSampler(r.src, func() time.Duration { return r.now.Sub(began) })
	r.put("resource-r0/actual-a/membership", `{"id":1,"resource":0,"command":"create-resource","log":1}`)
	r.stepSeconds(2)
	r.put("resource-r0/version-000000000-a", symlinktree.Version{Digest: symlinktree.ZeroDigest, Origin: "a"}.String())
	r.put("resource-r0/actual-a/membership", `{"id":1,"resource":0}`)
	r.stepSeconds(30)
	history := r.finishRiskHistory()
	period := history.Period("r0", "", began.Add(-24*time.Hour), r.now)
	if period.From.Before(began.Add(-time.Minute)) {
		t.Errorf("the report begins at %v, but the resource was created at %v", period.From, began)
	}
}

// An age that is read after a freeze must not count from the beginning of its step, which was before the freeze.
func TestFreezeWithinAStepAddsNoAge(t *testing.T) {
	r := newRecorded(t)
	began := r.now
	r.risk = newRiskSampler(r.src, func() time.Duration { return r.now.Sub(began) })
	r.addLaggingCopy()
	var freeze time.Duration
	context := r.src.Context
	r.src.Context = func() *status.Context {
		c := context()
		c.Logs = func(string) []logfile.Info {
			return []logfile.Info{{Name: logfile.Name{Seq: 1, Host: "a"}, Size: 8192}}
		}
		c.LogAge = func(string, logfile.Position) (least, most time.Duration, ok bool) {
			r.now = r.now.Add(freeze)
			freeze = 0
			return r.now.Sub(began), r.now.Sub(began), true
		}
		return c
	}
	r.stepSeconds(10)
	freeze = time.Hour
	r.put("resource-r0/replay-a", "log-000000001-a,8192,0")
	r.stepSeconds(10)
	f := r.finishRiskHistory().Period("r0", "", began, r.now).Figures()
	if freeze != 0 || f.Worst < time.Hour {
		t.Fatalf("the copy does not lag through the freeze: %+v", f)
	}
	if f.Within != 10*time.Second || f.Outside != 8*time.Second {
		t.Errorf("%v are within the target and %v outside, want the 10 s before the freeze and the 8 s after it", f.Within, f.Outside)
	}
}

// A copy at the site of the primary does not help if that site is lost.
func TestRiskOfTheSiteIsRecorded(t *testing.T) {
	r := newRecorded(t)
	began := r.now
	r.risk = newRiskSampler(r.src, func() time.Duration { return r.now.Sub(began) })
	r.addLaggingCopy()
	r.put("resource-r0/replay-a", "log-000000001-a,0,0")
	r.put("ips/ip-c", "127.0.0.3")
	for host, site := range map[string]string{"a": "east", "b": "east", "c": "west"} {
		r.put("actual-"+host+"/buildtag", "x")
		r.put("actual-"+host+"/pool-p", `{"build":"x","kind":"dir","labels":{"site":"`+site+`"}}`)
	}
	r.stepSeconds(31)
	life := r.finishRiskHistory().Lives("r0", time.Time{})[0]
	site, _ := life.Site()
	if f := life.Period("", began, r.now).Figures(); f.Within != 30*time.Second {
		t.Errorf("for the loss of the primary: %+v", f)
	}
	if f := site.Period("", began, r.now).Figures(); f.NoCopy != 30*time.Second {
		t.Errorf("for the loss of its site: %+v", f)
	}
}

// addLaggingCopy gives r0 a copy on the node b, which lacks the first log.
func (r *recorded) addLaggingCopy() {
	r.t.Helper()
	r.put("ips/ip-b", "127.0.0.2")
	r.put("actual-b/alive", "1")
	r.put("actual-b/time", symlinktree.Stamp(r.now.Add(2*time.Hour).UnixNano()).String())
	r.put("resource-r0/data-b", "/dev/x")
	r.put("resource-r0/actual-b/is-attached", "1")
	r.put("resource-r0/todo-b/attach", "1")
	r.put("resource-r0/syncstatus-b", "4096")
	r.put("resource-r0/replay-b", "log-000000001-a,0,0")
	r.put("resource-r0/replay-a", "log-000000001-a,4096,0")
}
