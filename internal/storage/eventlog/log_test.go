package eventlog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/internal/sys/lists"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/testutil"
)

var start = time.Date(2027, 1, 5, 3, 0, 0, 0, time.UTC)

// author numbers entries by a clock that the test sets.
func author(now *time.Time) Author {
	return Author{
		Stamp:       func() int64 { return now.UnixNano() },
		ClockOffset: func() time.Duration { return 0 },
		Sign:        func(Entry) string { return strings.Repeat("s", 128) },
	}
}

// node is a log in memory with its writer.
type node struct {
	t   *testing.T
	fs  *crashfs.FS
	dir Dir
	w   *Writer
	now time.Time
}

func newNode(t *testing.T) *node {
	n := &node{t: t, now: start}
	fs := crashfs.New(1)
	n.must(fs.MkdirAll("/mars"))
	n.boot(fs)
	return n
}

func (n *node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) boot(fs *crashfs.FS) {
	var err error
	n.fs, n.dir = fs, At(fs, "/mars", "a")
	n.w, err = n.dir.Open()
	n.must(err)
}

func (n *node) collect() error { return n.w.Collect(author(&n.now), n.now) }

func (n *node) event(kind Kind, text string) Event {
	n.now = n.now.Add(time.Second)
	return Event{Kind: kind, Text: text, Time: n.now}
}

func (n *node) read(kinds ...Kind) []Event {
	n.t.Helper()
	events, err := n.dir.Read(Filter{Kinds: kinds})
	n.must(err)
	return events
}

func texts(events []Event) []string { return lists.Map(events, func(e Event) string { return e.Text }) }

func (n *node) want(kind Kind, want ...string) {
	n.t.Helper()
	if got := texts(n.read(kind)); !slices.Equal(got, want) {
		n.t.Errorf("events of the kind %s: %q, want %q", kind, got, want)
	}
}

func (n *node) wantGapAt(at time.Time) {
	n.t.Helper()
	if gaps := n.read(Gap); len(gaps) != 1 || gaps[0].Gap.From.After(at) || gaps[0].Gap.To.Before(at) {
		n.t.Errorf("want one gap at %v: %+v", at, gaps)
	}
}

func TestCommandHasOneEventInEachState(t *testing.T) {
	n := newNode(t)
	e := n.event(Command, "resize")
	pending, err := n.dir.Begin(e)
	n.must(err)
	n.must(n.collect())
	if got := n.read(); len(got) != 1 || got[0].Result != Running {
		t.Errorf("while it runs: %+v", got)
	}
	follower := n.dir.Follow()
	var followed []Event
	follow := func() {
		events, err := follower.Next()
		n.must(err)
		followed = append(followed, events...)
	}
	follow()
	e.Result = Succeeded
	n.must(pending.End(e))
	follow()
	n.must(n.collect())
	follow()
	for _, got := range [][]Event{n.read(), followed} {
		if len(got) != 1 || got[0].Result != Succeeded {
			t.Errorf("after its end: %+v", got)
		}
	}

	killed, err := n.dir.Begin(n.event(Command, "killed"))
	n.must(err)
	killed.release()
	idle, err := n.dir.Begin(n.event(Command, "changed nothing"))
	n.must(errors.Join(err, idle.Discard(), n.collect()))
	if got := n.read(); len(got) != 2 || got[1].Result != Interrupted {
		t.Errorf("%+v", got)
	}
}

// TestCrashAtEachStep: an event is there once or lies in a gap, and one that a Collect has finished is never lost.
func TestCrashAtEachStep(t *testing.T) {
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	for step, finished := uint64(1), false; !finished; step++ {
		for _, crash := range []func(*crashfs.FS) *crashfs.FS{
			(*crashfs.FS).KillState, func(fs *crashfs.FS) *crashfs.FS { return fs.Crash(crashfs.Subset, rng) },
		} {
			n := newNode(t)
			guard, err := n.dir.Guard(n.now)
			n.must(errors.Join(err, n.dir.Submit(n.event(Command, "old")), n.collect()))
			submitted := []Event{n.event(Command, "first"), n.event(Problem, "second"), n.event(Command, "third")}
			n.must(errors.Join(n.dir.Submit(submitted[:2]...), n.dir.Submit(submitted[2])))
			n.fs.CutAt(n.fs.Ops() + step)
			finished = n.collect() == nil
			after := crash(n.fs)
			guard.Abandon()
			n.boot(after)
			n.must(n.collect())

			got := texts(n.read(Command, Problem))
			if !slices.Contains(got, "old") || len(slices.Compact(slices.Clone(got))) < len(got) || (finished && len(got) != 4) {
				t.Fatalf("after a crash at step %d: %q", step, got)
			}
			n.wantGapAt(submitted[2].Time)
		}
	}
}

func TestGuard(t *testing.T) {
	n := newNode(t)
	guard, err := n.dir.Guard(n.now)
	n.must(errors.Join(err, n.collect(), guard.Advance(n.now.Add(time.Second)), n.collect(), guard.Close(), n.collect()))
	n.want(Gap)

	guard, err = n.dir.Guard(n.now)
	n.now = n.now.Add(time.Hour)
	n.must(errors.Join(err, guard.Advance(n.now.Add(-time.Minute))))
	guard.Abandon()
	n.must(errors.Join(n.collect(), n.collect()))
	if gaps := n.read(Gap); len(gaps) != 1 || gaps[0].Seconds != 60 {
		t.Errorf("%+v", gaps)
	}
}

func TestFullFileSystemBecomesAGapAlsoAfterARestart(t *testing.T) {
	n := newNode(t)
	n.must(errors.Join(n.dir.Submit(n.event(Command, "before")), n.collect(), n.dir.Submit(n.event(Command, "waiting"))))
	mend := n.fs.Inject(crashfs.Fault{Ops: crashfs.OpWrite, Err: syscall.ENOSPC})
	lost := n.event(Command, "lost")
	for _, e := range []Event{lost, n.event(Command, "lost, too")} {
		if n.dir.Submit(e) == nil || n.collect() == nil {
			t.Fatal("the file system is not full")
		}
	}
	n.want(Command, "before", "waiting")
	mend()
	n.boot(n.fs.KillState())
	n.must(errors.Join(n.collect(), n.collect()))
	n.want(Command, "before", "waiting")
	n.wantGapAt(lost.Time)
}

func TestDamageCostsOnlyItsEntry(t *testing.T) {
	n := newNode(t)
	n.must(errors.Join(n.dir.Submit(n.event(Command, "one"), n.event(Command, "two"), n.event(Command, "three")), n.collect()))
	path := n.dir.pathOf(n.w.segments[stream{"a", Changes}][0])
	content, err := n.fs.ReadFile(path)
	n.must(err)
	damaged := strings.Replace(string(content), "one", "0ne", 1)
	n.must(vfs.WriteFile(n.fs, path, []byte(damaged[:len(damaged)-20]), true))
	n.boot(n.fs)
	n.must(errors.Join(n.dir.Submit(n.event(Command, "four")), n.collect()))
	n.want(Command, "two", "four")
}

func TestFlappingConditionPushesNoCommandOut(t *testing.T) {
	n := newNode(t)
	n.must(n.dir.Submit(n.event(Command, "drain")))
	quiet, err := NewEntry(n.now.UnixNano(), Event{ID: "1", Node: "b", Kind: Problem, Text: "of a quiet node", Time: n.now})
	n.must(errors.Join(err, n.w.Append("b", Conditions, []Entry{quiet})))
	for range 2 * Limits[Conditions] / (1000 * maxText) {
		n.must(errors.Join(n.dir.Submit(slices.Repeat([]Event{n.event(Problem, strings.Repeat("x", maxText))}, 1000)...), n.collect(), n.w.Expire(0)))
	}
	segments, err := n.dir.segments(func(c Class) bool { return c == Conditions })
	n.must(err)
	var size int64
	for _, s := range segments {
		size += s.size
	}
	if size > Limits[Conditions] || size < Limits[Conditions]-2*segmentSize {
		t.Errorf("the conditions take %d bytes", size)
	}
	n.want(Command, "drain")
	if n.read(Problem)[0].Node != "b" {
		t.Error("the busy node has pushed out the event of the quiet one")
	}
}

func TestAge(t *testing.T) {
	n := newNode(t)
	for day := 0; day < 440; day += 4 {
		n.now = start.AddDate(0, 0, day)
		n.must(errors.Join(n.dir.Submit(n.event(Command, fmt.Sprint(day))), n.collect(), n.w.Expire(n.now.Add(-DefaultAge).UnixNano())))
	}
	if oldest := n.now.Sub(n.read()[0].Time); oldest < n.now.Sub(n.now.AddDate(0, -13, 0)) || oldest > DefaultAge+segmentSpan {
		t.Errorf("the oldest event has the age %v", oldest)
	}
}

func TestSecretsAndLocalPartStayBehind(t *testing.T) {
	n := newNode(t)
	e := n.event(Command, "set-target")
	e.Arguments = []string{"s3://key:hunter2@host/bucket", strings.Repeat("a", maxText-20) + " https://u:hunter2" + strings.Repeat("2", 30) + "@host"}
	e.Local = &Local{Arguments: []string{"private"}, Error: "password=hunter2"}
	n.must(errors.Join(n.dir.Submit(e), n.collect()))
	if own := n.read()[0]; own.Local == nil || strings.Contains(fmt.Sprint(own, *own.Local), "hunter2") {
		t.Errorf("%+v", own)
	}
	var sent []byte
	n.must(n.w.Entries("a", nil, func(entry Entry) error {
		sent = entry.Append(sent)
		return nil
	}))
	if !strings.Contains(string(sent), "set-target") || strings.Contains(string(sent), "private") {
		t.Errorf("a peer gets %s", sent)
	}
}

func TestFold(t *testing.T) {
	at := func(second int, node string, kind Kind, text, resource string) Event {
		return Event{Time: start.Add(time.Duration(second) * time.Second), Node: node, Kind: kind, Host: "c", Text: text, Resources: []string{resource}}
	}
	folded := Fold([]Event{
		at(0, "a", Problem, "lost", "r1"), at(1, "b", Problem, "lost", "r1"), at(2, "b", Problem, "lost", "r2"),
		at(3, "a", Command, "up", "r1"), at(4, "a", Command, "up", "r2"),
		at(5, "a", Solved, "back", "r1"), at(9, "a", Problem, "lost", "r1"), at(99, "a", Problem, "lost", "r3"),
	})
	got := lists.Map(folded, func(e Event) string { return e.Text + " " + strings.Join(e.Resources, ",") })
	if want := []string{"lost r1,r2", "up r1", "up r2", "back r1", "lost r1", "lost r3"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestLateServiceCompletesItsFailover(t *testing.T) {
	failover := func(kind Kind, rto *float64) Event {
		return Event{Node: "b", Kind: kind, Resources: []string{"r"}, Failover: &RoleChange{To: "b", RTO: rto}}
	}
	got := Failovers([]Event{failover(Failover, nil), failover(Handover, nil), failover(Failover, nil), failover(Recovered, new(95.0))})
	if len(got) != 2 || got[0].Failover.RTO != nil || *got[1].Failover.RTO != 95 {
		t.Errorf("%+v", got)
	}
}

// FuzzEntry: a line is refused, or is written again with the same content.
func FuzzEntry(f *testing.F) {
	entry, _ := NewEntry(7, Event{ID: "1", Text: "a\tb\n", Local: &Local{Error: "e"}})
	f.Add(strings.TrimSuffix(string(entry.Append(nil)), "\n"))
	f.Add("00000000\t")
	f.Fuzz(func(t *testing.T, line string) {
		parsed, err := ParseEntry([]byte(line))
		if err != nil {
			return
		}
		written := parsed.Append(nil)
		again, err := ParseEntry(written[:len(written)-1])
		if err != nil || again.Seq != parsed.Seq || string(again.Body) != string(parsed.Body) {
			t.Errorf("%q becomes %q: %v", line, written, err)
		}
	})
}

// TestDocumentedFormat reads a segment that was written from the description of the format, not by this package.
func TestDocumentedFormat(t *testing.T) {
	content, err := os.ReadFile("testdata/v1.changes.1799118000000000000.hosta")
	if err != nil {
		t.Fatal(err)
	}
	entries, _ := parseEntries(content)
	var kinds []Kind
	for _, entry := range entries {
		e, err := entry.Event()
		if err != nil || e.Node != "hosta" || e.Time.IsZero() {
			t.Errorf("%+v: %v", e, err)
		}
		kinds = append(kinds, e.Kind)
	}
	if !slices.Equal(kinds, []Kind{Command, Failover}) {
		t.Error(kinds)
	}
}

// Nodes word one condition with their own measurements.
func TestFoldIgnoresNumbersOfObservers(t *testing.T) {
	problem := func(node, host, text string) Event {
		return Event{Kind: Problem, Node: node, Host: host, Condition: "replica-behind", Resources: []string{"r0"}, Text: text}
	}
	folded := Fold([]Event{problem("a", "b", "b lacks 5 KiB"), problem("c", "b", "b lacks 4 KiB"), problem("b", "c", "c lacks 4 KiB")})
	if len(folded) != 2 || folded[0].Text != "b lacks 5 KiB" || folded[1].Host != "c" {
		t.Errorf("the incidents are %+v, want one for b and one for c", folded)
	}
}
