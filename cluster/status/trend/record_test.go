package trend

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mars/cluster/status"
	"mars/internal/sys/vfs"
	"mars/logfile"
	"mars/symlinktree"
)

func eventText(events []Event) string {
	var b strings.Builder
	for _, e := range events {
		fmt.Fprintf(&b, "%s %s %s: %s\n", e.Resource, e.Host, e.Kind, e.Text)
	}
	return b.String()
}

func finding(name, about, problem string) status.Finding {
	return status.Finding{Condition: status.Condition{Name: name, Severity: status.Warning, Problem: problem}, Resource: "r0", Host: "a", About: about}
}

func TestEvents(t *testing.T) {
	o := newObserver(&Trend{})
	rest, lag := int64(500), 2.0
	report := &status.Report{Resource: "r0", ActualPrimaries: []string{"a"}}
	members := []status.MemberSummary{{Host: "b", Rest: &rest, Lag: &lag, State: &status.ReplicaState{Sync: status.ProgressReport{Rest: 9}}}}
	var events []Event
	now := start
	look := func(findings ...status.Finding) map[Series]Sample {
		now = now.Add(confirmAfter)
		s, e := o.observe(report, members, findings, allSolved, now)
		events = append(events, e...)
		return s
	}
	if b := look()[r0b]; b.Lag != 2 || b.Behind != 500 || b.SyncLeft != 9 || !b.Known {
		t.Errorf("sample of b: %+v", b)
	}
	look(finding("fetch-paused", "a", "fetching is paused"))
	look() // one step later it is solved
	members[0].State.Sync.Rest = 0
	bad := []status.Finding{finding("replica-behind", "b", "b is 00:10:00 behind"), finding("replica-not-replayed", "b", "the disk of b"), finding("disk-full", "a", "full")}
	for range 3 {
		look(bad...)
	}
	members[0].State = nil
	report.ActualPrimaries = nil // during a handover
	look(bad...)
	look(bad...)
	report.ActualPrimaries = []string{"b"}
	if b := look()[r0b]; b.Known {
		t.Errorf("a silent replica has a sample: %+v", b)
	}
	want := `r0 a role-changed: a is primary
r0 b sync-begun: b began to sync
r0 b sync-ended: b finished syncing
r0 b fell-behind: b fell behind
r0 a problem-found: full
r0 b role-changed: b is primary (previously a)
r0 b caught-up: b caught up
r0 a problem-gone: solved: full
`
	got := eventText(events)
	if a, b, _ := strings.Cut(want, "r0 b caught-up"); got != want && got != a+"r0 a problem-gone: solved: full\nr0 b caught-up: b caught up\n" {
		t.Errorf("events:\n%swant:\n%s (rest %q)", got, want, b)
	}

	events, report.ActualPrimaries = events[:0:0], nil
	for range 2 + handoverGrace/confirmAfter {
		look()
	}
	if got := eventText(events); got != "r0  role-changed: no node is primary (previously b)\n" || !events[0].Time.Before(now.Add(-handoverGrace)) {
		t.Errorf("without a primary: %s", got)
	}

	// A restarted marsd does not record the same events again.
	o = newObserver(&Trend{events: events})
	if _, again := o.observe(report, members, nil, allSolved, start); len(again) != 0 {
		t.Errorf("events after a restart: %s", eventText(again))
	}
}

// recorded is a recorder of node a, which is primary of r0, r1 and r2. It has its own clock.
type recorded struct {
	*Recorder
	t      *testing.T
	tree   *symlinktree.Tree
	now    time.Time
	looked string // resources that were evaluated in the last step
	late   func() // changes links after the snapshot was taken
}

func newRecorded(t *testing.T) *recorded {
	root := t.TempDir()
	tree, err := symlinktree.Open(root, symlinktree.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	r := &recorded{t: t, tree: tree, now: time.Now(), late: func() {}}
	for _, res := range []string{"r0", "r1", "r2"} {
		r.put("resource-"+res+"/size", "4096")
		r.put("resource-"+res+"/data-a", "/dev/x")
		r.put("resource-"+res+"/primary", "a")
		r.put("resource-"+res+"/actual-a/is-primary", "1")
		r.put("resource-"+res+"/actual-a/is-attached", "1")
		r.put("resource-"+res+"/todo-a/attach", "1")
		r.put("resource-"+res+"/syncstatus-a", "4096")
		r.put("resource-"+res+"/replay-a", "log-000000001-a,0,0")
	}
	r.put("ips/ip-a", "127.0.0.1")
	r.put("actual-a/alive", "1")
	r.Recorder, err = NewRecorder(Source{FS: vfs.OS, Root: root, Node: "a", Since: tree.Since, Context: func() *status.Context {
		snapshot := tree.Snapshot()
		r.late()
		return &status.Context{Tree: snapshot, Node: "a", Host: "a", Now: symlinktree.Stamp(r.now.UnixNano()), Real: r.now, Window: time.Minute,
			Logs: func(res string) []logfile.Info {
				if !strings.HasSuffix(r.looked, res+" ") {
					r.looked += res + " "
				}
				return nil
			}}
	}})
	if err != nil {
		t.Fatal(err)
	}
	r.cpuTime = func() time.Duration { return 0 } // tests set cpuSpent
	t.Cleanup(func() { r.Close() })
	return r
}

func (r *recorded) put(path, value string) {
	r.t.Helper()
	if err := r.tree.Set(path, value); err != nil {
		r.t.Fatal(err)
	}
}

// step lets time pass with a heartbeat, and expects that these resources are evaluated.
func (r *recorded) step(pause time.Duration, want string) {
	r.t.Helper()
	r.looked, r.now = "", r.now.Add(pause)
	r.put("actual-a/time", symlinktree.Stamp(r.now.UnixNano()).String())
	if err := r.Step(); err != nil {
		r.t.Fatal(err)
	}
	if r.looked != want {
		r.t.Errorf("%q were evaluated, want %q", r.looked, want)
	}
}

// TestIdleResources: an idle resource is evaluated rarely, but at once when one of its links changes.
func TestIdleResources(t *testing.T) {
	r := newRecorded(t)
	r.step(Step, "r0 r1 r2 ")
	r.step(Step, "")
	r.put("resource-r1/actual-a/amount-write_rate", "5")
	r.step(Step, "r1 ")
	r.step(Step, "")
	r.now = r.now.Add(busyInterval)
	r.step(Step, "r1 ")
	r.now = r.now.Add(idleInterval)
	r.step(Step, "r0 r2 r1 ")
	r.late = func() { r.put("resource-r2/actual-a/amount-write_rate", "7") }
	r.step(Step, "")
	r.late = func() {}
	r.step(Step, "r2 ")
	r.put("resource-r1/actual-a/amount-write_rate", "6")
	r.put("resource-r2/actual-a/amount-write_rate", "8")
	r.cpuSpent = cpuBurst + 3*Step/cpuShare/2 // as with hundreds of resources
	r.step(Step, "")
	r.step(Step, "r1 r2 ")
	r.cpuSpent = cpuBurst + time.Minute
	r.put("resource-r1/actual-a/amount-write_rate", "6")
	r.step(busyInterval, "r1 r2 ") // the longest delay
	if c := r.w.last[Series{"r1", "a"}]; c.v[write] != 6<<10 {
		t.Errorf("the last sample of r1 is %+v, want 6 KiB/s", c)
	}
}

// TestEventsAreQuick: an event is recorded within seconds. Samples are recorded less often, and include the last value.
func TestEventsAreQuick(t *testing.T) {
	r := newRecorded(t)
	rate := func() int64 { return r.w.last[Series{"r1", "a"}].v[write] >> 10 }
	r.step(pollInterval, "r0 r1 r2 ")
	r.step(pollInterval, "")
	r.put("resource-r1/actual-a/amount-write_rate", "5")
	r.put("resource-r1/todo-a/attach", "0")
	r.step(pollInterval, "r1 ")
	r.cpuSpent = 2 * cpuBurst // as with hundreds of resources: only unconfirmed problems are evaluated
	r.put("resource-r0/actual-a/amount-write_rate", "5")
	r.step(confirmAfter/2, "")
	r.step(confirmAfter/2, "r1 ")
	r.cpuSpent = 0
	r.step(pollInterval, "r0 ")
	history, err := Read(r.src.FS, r.src.Root, r.src.Node)
	if err != nil {
		t.Fatal(err)
	}
	if got := eventText(history.Events("r1")); !strings.Contains(got, "problem-found") {
		t.Errorf("the events lack the new problem: %s", got)
	}
	if rate() != 0 {
		t.Error("a sample was recorded before its time")
	}
	r.step(Step, "r1 r0 ")
	if rate() != 5 {
		t.Errorf("%d KiB/s are recorded, want 5", rate())
	}
	r.step(pollInterval, "")
}

// A failover is recorded once, also across a restart.
func TestFailoverEvents(t *testing.T) {
	r := &status.Report{Resource: "r0", AutoFailover: &status.AutoFailoverReport{
		Takeovers: []status.TakeoverReport{{From: "a", To: "b", Time: start, Cause: "disk", MaxLoss: 5}}}}
	o := newObserver(&Trend{})
	_, events := o.observe(r, nil, nil, allSolved, start)
	for _, later := range []*observer{o, newObserver(&Trend{events: events})} {
		events = append(events, later.failovers(r)...)
	}
	if got := eventText(events); got != "r0 b failed-over: failed over from a to b because a had a disk failure, and lost at most 5 s of writes\n" {
		t.Errorf("events:\n%s", got)
	}
}
