package plan

import (
	"maps"
	"testing"

	"mars/internal/format/lineage"
	"mars/logfile"
	"mars/symlinktree"
)

// lineageLink returns the link of a log that continues log 1 of a at an offset.
func lineageLink(offset int64) string {
	prev := lineage.LogPoint{Position: logfile.Position{Log: log(1, "a"), Offset: offset}}
	return lineage.Link{Record: lineage.Record{ID: 7, Prev: prev}, Version: version(1, "a", offset, "")}.String()
}

func merged(trees ...map[string]string) map[string]string {
	all := make(map[string]string)
	for _, tree := range trees {
		maps.Copy(all, tree)
	}
	return all
}

func hasLog(name logfile.Name, more ...func(*Facts)) func(*Facts) {
	return func(f *Facts) {
		f.Logs, f.Listed = append(f.Logs, LogFact{Name: name, Size: 50}), true
		for _, change := range more {
			change(f)
		}
	}
}

func TestDiscardRows(t *testing.T) {
	// c was forced at offset 60, and was copied from a since.
	forked := map[string]string{"lineage-000000002-c": lineageLink(60), "replay-a": "log-000000001-a,100,0", "replay-c": "log-000000001-a,100,0"}
	stale := func(name logfile.Name) func(*Facts) {
		return func(f *Facts) { f.Stale = []logfile.Name{name} }
	}
	for _, r := range []row{
		{"a copy of a discarded log", forked, hasLog(log(2, "c")), "discard 1 logs from log-000000002-c"},
		{"... not during a transition", forked, hasLog(log(2, "c"), func(f *Facts) { f.Busy = "rewrite" }), ""},
		{"... not before the disk is in the log of the engine", merged(forked, map[string]string{"replay-b": "log-000000001-c,0,0"}), hasLog(log(2, "c")), ""},
		{"a stale copy of a later log", nil, stale(log(2, "a")), "stop-fetch; discard 1 logs from log-000000002-a"},
		{"a stale copy of the current log: replay stops first", nil, stale(log(1, "a")), "stop-fetch; replay false"},
		{"... then it goes", nil, func(f *Facts) { idle(f); stale(log(1, "a"))(f) }, "discard 1 logs from log-000000001-a"},
	} {
		t.Run(r.name, r.run)
	}
}

// A replica that has refused a log becomes primary only by force, and without that log.
func TestRefusedLogRows(t *testing.T) {
	two := version(2, "a", 50, version(1, "a", 100, ""))
	tree := map[string]string{"primary": "b", "actual-a/is-primary": "0", "version-000000002-a": two, "replay-a": "log-000000002-a,50,0"}
	forced := merged(tree, map[string]string{"todo-b/connect": "0", "todo-b/accept-loss": "log-000000001-a,100"})
	refused := hasLog(log(2, "a"), func(f *Facts) {
		f.Fetch, f.RefusedLog, f.Holdoff = nil, log(2, "a"), "next log-000000002-a: refused"
	})
	entered := hasLog(log(2, "a"), func(f *Facts) {
		f.Fetch, f.Current, f.Ingested, f.RefusedLog, f.Damaged, f.DamagedAt = nil, log(2, "a"), 0, log(2, "a"), "refused", -1
	})
	for _, r := range []row{
		{"the next log", tree, refused, "say:err-transition; say:inf-primary"},
		{"... by force", forced, refused, "say:err-transition; discard 1 logs from log-000000002-a"},
		{"the current log", tree, entered, "say:err-replay-stop"},
		{"... by force", forced, entered, "cut log-000000002-a at 0"},
	} {
		t.Run(r.name, r.run)
	}
}

func TestNewLogAvoidsUsedNames(t *testing.T) {
	designated := map[string]string{"primary": "b", "actual-a/is-primary": "0"}
	inEmptyLog := func(f *Facts) {
		idle(f)
		f.Current, f.Ingested, f.Logs = log(2, "b"), 0, []LogFact{{Name: log(2, "b"), Size: 0}}
	}
	emptyLog := merged(designated, map[string]string{"replay-b": "log-000000002-b,0,0", "version-000000002-b": version(2, "b", 0, version(1, "a", 100, ""))})
	for _, r := range []row{
		{"no name was used", designated, idle, "start logging log-000000002-b"},
		{"a discarded log has left its lineage", merged(designated, map[string]string{"lineage-000000003-b": lineageLink(60)}), idle, "start logging log-000000004-b"},
		{"a deleted log has left its tombstone", merged(designated, map[string]string{"log-000000002-b": symlinktree.Deleted}), idle, "start logging log-000000003-b"},
		{"names of other hosts do not count", merged(designated, map[string]string{"lineage-000000003-c": lineageLink(60)}), idle, "start logging log-000000002-b"},
		{"an empty log without an identity is used", emptyLog, inEmptyLog, "start logging log-000000002-b"},
		{"an empty log with an identity is not", merged(emptyLog, map[string]string{"lineage-000000002-b": lineageLink(100)}), inEmptyLog, "start logging log-000000003-b"},
	} {
		t.Run(r.name, r.run)
	}
}

// A log that this node wrote before it was copied again is in the way of its next log, even while another member is on
// that branch. A log that it began later is its history.
func TestDiscardOwn(t *testing.T) {
	for _, c := range []struct {
		name   string
		value  string
		copied symlinktree.Stamp // the lineage link has the stamp 20
		want   string
	}{
		{"written before the copy", "1", 30, "discard 1 logs from log-000000002-b"},
		{"written before set-replay", "1,set-replay", 30, "start logging log-000000003-b"},
		{"written after the copy", "1", 10, "start logging log-000000003-b"},
	} {
		s := snapshot(t, merged(base, map[string]string{"primary": "b", "actual-a/is-primary": "0"})).With([]symlinktree.Entry{
			{Path: "resource-r0/lineage-000000002-b", Value: lineageLink(60), Stamp: 20},
			{Path: "resource-r0/skip-check-b", Value: c.value, Stamp: c.copied},
		}, nil)
		f := caughtUpFacts()
		hasLog(log(2, "b"), idle)(&f)
		if got := decide(s, "r0", f); len(got) != 1 || got[0].String() != c.want {
			t.Errorf("%s: got %v, want %s", c.name, got, c.want)
		}
	}
}

// b is an idle primary at the end of its log 1. c was forced there, and has written its log 2. If b has got the role back
// since, it begins a new log, so that c does not seem to be merely ahead.
func TestIdlePrimaryShowsFork(t *testing.T) {
	one := version(1, "b", 100, "")
	link := lineage.Link{Record: lineage.Record{ID: 7, Prev: lineage.LogPoint{Position: logfile.Position{Log: log(1, "b"), Offset: 100}}}, Version: one}
	for _, c := range []struct {
		name       string
		designated symlinktree.Stamp // the lineage link has the stamp 20
		written    int64
		want       int // number of rotations
	}{
		{"the role is back", 30, 50, 1},
		{"the designation of c has not arrived yet", 10, 50, 0},
		{"c has written nothing", 30, 0, 0},
	} {
		s := snapshot(t, merged(base, map[string]string{
			"replay-b": "log-000000001-b,100,0", "version-000000001-a": "", "version-000000001-b": one,
			"replay-c": "log-000000002-c,0,0", "version-000000002-c": version(2, "c", c.written, one),
		})).With([]symlinktree.Entry{
			{Path: "resource-r0/lineage-000000002-c", Value: link.String(), Stamp: 20},
			{Path: "resource-r0/primary", Value: "b", Stamp: c.designated},
		}, nil)
		f := caughtUpFacts()
		f.Mode, f.Exported, f.Fetch, f.Current, f.Logs = ModeLogging, true, nil, log(1, "b"), []LogFact{{Name: log(1, "b"), Size: 100}}
		if got := decide(s, "r0", f); len(got) != c.want || (c.want > 0 && got[0] != Action(Rotate{Log: log(2, "b")})) {
			t.Errorf("%s: got %v, want %d rotations", c.name, got, c.want)
		}
	}
}
