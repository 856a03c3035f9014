package status

import (
	"testing"
	"time"

	"mars/symlinktree"
)

// links is a tree of live links; the stamp of each is 1.
type links map[string]string

func (l links) Get(path string) (string, bool) { v, ok := l[path]; return v, ok }
func (l links) Entry(path string) (symlinktree.Entry, bool) {
	v, ok := l[path]
	return symlinktree.Entry{Path: path, Value: v, Stamp: 1}, ok
}
func (l links) List(string) []symlinktree.Entry { return nil }
func (l links) Dirs(string) []string            { return nil }

// TestContact runs at second 1000 of real time. In the rows "ahead" a clock was 8 hours ahead, and so are all stamps
// since.
func TestContact(t *testing.T) {
	const ahead = 1000 + 8*3600
	silent := func(host string, s Silence) map[string]Silence { return map[string]Silence{host: s} }
	for _, c := range []struct {
		name    string
		now     int
		time    string // of the host
		alive   string
		daemon  *Daemon
		host    string // b is a peer, a this node
		ended   bool
		silence time.Duration
		missed  Absence
	}{
		{name: "stamps only", time: "940.000000000", host: "b", silence: time.Minute},
		{name: "stopped", time: "999.000000000", alive: "0", host: "b", ended: true, silence: time.Second},
		{name: "marsd has contact", time: "940.000000000", host: "b", daemon: &Daemon{Locked: true, Measured: &Measured{Age: time.Second}}, silence: FreshAge},
		{name: "marsd has no contact", time: "999.000000000", host: "b", daemon: &Daemon{Locked: true, Measured: &Measured{Age: time.Second, Silent: silent("b", Silence{For: time.Hour})}}, silence: time.Hour},
		{name: "silent since marsd was started", time: "100.000000000", host: "b", daemon: &Daemon{Locked: true, Measured: &Measured{Age: time.Second, Silent: silent("b", Silence{For: time.Minute, AtLeast: true})}}, silence: 15 * time.Minute, missed: WasDown},
		{name: "a heartbeat has come late", time: "940.000000000", host: "b", silence: time.Minute, missed: WasCutOff,
			daemon: &Daemon{Locked: true, Measured: &Measured{Silent: silent("b", Silence{For: time.Hour, Relayed: true})}}},
		{name: "ahead, a heartbeat has come late", now: ahead, time: "29800.000000000", host: "b", silence: time.Hour, missed: WasCutOff,
			daemon: &Daemon{Locked: true, Measured: &Measured{Silent: silent("b", Silence{For: time.Hour, Relayed: true})}}},
		{name: "ahead, silent peer", now: ahead, time: "29800.000000000", host: "b", daemon: &Daemon{Locked: true, Measured: &Measured{Age: time.Second, Silent: silent("b", Silence{For: time.Hour})}}, silence: time.Hour},
		{name: "ahead, contact until marsd of this node was killed", now: ahead, time: "29800.000000000", host: "b", daemon: &Daemon{Locked: false, Measured: &Measured{Age: time.Hour}}, silence: time.Hour},
		{name: "own marsd runs", time: "999.000000000", host: "a", daemon: &Daemon{Locked: true, Measured: &Measured{Age: time.Second}}, silence: time.Second},
		{name: "own marsd killed", time: "990.000000000", host: "a", daemon: &Daemon{Locked: false, Measured: &Measured{Age: 10 * time.Second}}, ended: true, silence: 10 * time.Second},
		{name: "own marsd killed, nothing measured", time: "990.000000000", host: "a", daemon: &Daemon{}, ended: true, silence: 10 * time.Second},
		{name: "own marsd is just being replaced", time: "999.000000000", host: "a", daemon: &Daemon{Locked: false, Measured: &Measured{Age: time.Second}}, silence: time.Second},
		{name: "ahead, own marsd killed", now: ahead, time: "29800.000000000", host: "a", daemon: &Daemon{Locked: false, Measured: &Measured{Age: time.Minute}}, ended: true, silence: time.Minute},
		{name: "ahead, own marsd hangs", now: ahead, time: "29800.000000000", host: "a", daemon: &Daemon{Locked: true, Measured: &Measured{Age: time.Minute}}, silence: time.Minute},
		{name: "an older marsd runs, which measures nothing", time: "999.000000000", host: "a", daemon: &Daemon{Locked: true, Measured: &Measured{Age: time.Hour}}, silence: time.Second},
	} {
		own := "999.000000000"
		if c.now == 0 {
			c.now = 1000
		} else {
			own = "29800.000000000"
		}
		l := links{"actual-a/time": own, "actual-" + c.host + "/time": c.time}
		if c.alive != "" {
			l["actual-"+c.host+"/alive"] = c.alive
		}
		x := Context{Tree: l, Node: "a", Now: symlinktree.Stamp(c.now) * 1e9, Real: time.Unix(1000, 0), Daemon: c.daemon}
		if got, want := x.Contact(c.host), (Contact{true, c.ended, c.silence, c.missed}); got != want {
			t.Errorf("%s: %+v, want %+v", c.name, got, want)
		}
	}
	if got := (&Context{Tree: links{}, Node: "a"}).Contact("b"); got != (Contact{}) || got.Within(time.Hour) {
		t.Errorf("contact without any link: %+v, want none", got)
	}
}

func TestMeasured(t *testing.T) {
	m := Measured{Silent: map[string]Silence{"b": {For: 90 * time.Second, Relayed: true}, "sum": {For: time.Minute, AtLeast: true, Calls: true}}}
	text := m.Encode("x", time.Hour)
	got := ParseMeasured(text, "x", time.Hour+10*time.Second)
	if got == nil || got.Age != 10*time.Second || len(got.Silent) != 2 || got.Silent["b"] != (Silence{For: 100 * time.Second, Relayed: true}) || got.Silent["sum"] != (Silence{For: 70 * time.Second, AtLeast: true, Calls: true}) {
		t.Errorf("after 10 s in the file: %+v", got)
	}
	if ParseMeasured(text, "y", time.Hour) != nil {
		t.Error("the measurements of an earlier boot are accepted")
	}
	for i := range text {
		if ParseMeasured(text[:i], "x", time.Hour) != nil && i < len(text)-1 {
			t.Errorf("the first %d of %d bytes are accepted", i, len(text))
		}
	}
}

// The limits of a resource replace the defaults, and an option of marsadm check replaces both.
func TestResourceLimits(t *testing.T) {
	c := Context{Tree: links{"resource-r/defaults/check-limits": "lag=60:600,silent=5:10"}, Res: "r"}
	if l := c.ResourceLimits(); l.Lag != (Limit{60, 600}) || l.Silent != (Limit{5, 10}) || l.Rest != DefaultLimits().Rest {
		t.Errorf("limits of the resource: %+v", l)
	}
	given := DefaultLimits()
	given.Lag = Limit{7, 8}
	c.Limits = &given
	if l := c.ResourceLimits(); l.Lag != (Limit{7, 8}) || l.Silent != (Limit{5, 10}) {
		t.Errorf("limits with an option: %+v", l)
	}
	for _, bad := range []string{"lag", "lag=5", "lag=6:5", "speed=1:2", "lag=a:b", "lag=1:2,x"} {
		if l := DefaultLimits(); l.Set(bad) == nil || l != DefaultLimits() {
			t.Errorf("%q is accepted: %+v", bad, l)
		}
	}
}
