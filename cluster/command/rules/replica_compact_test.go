package rules

import (
	"errors"
	"slices"
	"testing"

	"mars/cluster/command/change"
	"mars/cluster/model/history"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
	"mars/logfile"
	"mars/symlinktree"
)

// TestLinksStayFlat: during an absence the number of links and tombstones does not grow with the number of logs.
func TestLinksStayFlat(t *testing.T) {
	const perCron = 50
	logs := testutil.ByTier(500, 10_000, 10_000)
	x := newAbsenceTree(t)
	x.cron()
	x.leave("c")
	var early int
	for written := perCron; written <= logs; written += perCron {
		x.write("a", perCron)
		x.cron()
		x.cron()
		entries := len(x.tree.Snapshot().Dir(absentRes.Dir()))
		if written <= 2*knownLogs {
			early = entries
		} else if entries > early {
			t.Fatalf("%d links and tombstones after %d logs, and %d after %d", entries, written, early, 2*knownLogs)
		}
	}
	t.Logf("after %d logs: %d links, %d with tombstones", logs, x.links(), early)
	if rel := x.history().Relate("c", "a"); rel.Kind != history.Behind || rel.ExtraB != int64(logs)*logLength {
		t.Errorf("c relates to a as %+v", rel)
	}
}

// TestCompactionKeepsRelations: each member relates to each other one as it did with all links.
func TestCompactionKeepsRelations(t *testing.T) {
	const many = 150
	for name, tt := range map[string]struct {
		play func(x *absenceTree)
		want history.Kind // of c to b
	}{
		"one member is absent": {func(x *absenceTree) {
			x.leave("c")
			x.write("a", many)
		}, history.Behind},
		"two are absent at different positions": {func(x *absenceTree) {
			x.leave("c")
			x.write("a", many)
			x.leave("d")
			x.write("a", many)
		}, history.Behind},
		"the primary role moves and returns": {func(x *absenceTree) {
			x.leave("c")
			x.write("a", many)
			x.write("b", many)
			x.write("a", many)
		}, history.Behind},
		"the absent member is a former primary with lost writes": {func(x *absenceTree) {
			x.write("c", 2)
			x.addLog("c", "c")
			x.leave("c")
			x.write("a", many)
		}, history.Diverged},
		"the primary fails with lost writes during the absence": {func(x *absenceTree) {
			x.leave("c")
			x.write("a", many)
			x.cron()
			x.addLog("a", "a")
			x.leave("a")
			x.write("b", many)
		}, history.Behind},
	} {
		t.Run(name, func(t *testing.T) {
			x := newAbsenceTree(t)
			tt.play(x)
			before, links := x.relations(), x.links()
			x.cron()
			for pair, got := range x.relations() {
				if got != before[pair] {
					t.Errorf("%s: %+v, and before the compaction %+v", pair, got, before[pair])
				}
			}
			if got := before["c to b"].Kind; got != tt.want {
				t.Errorf("c is %v, want %v", got, tt.want)
			}
			if x.links() > links/2 {
				t.Errorf("%d of %d links are left", x.links(), links)
			}
		})
	}
}

// compactedTree returns a tree in which c is absent, and a has compacted 100 logs. old has the entries before that, and
// inRun is the end of one of those logs.
func compactedTree(t *testing.T) (x *absenceTree, old []symlinktree.Entry, inRun symlinktree.Version) {
	x = newAbsenceTree(t)
	x.leave("c")
	x.write("a", 50)
	inRun = x.ends["a"]
	x.write("a", 50)
	old = x.tree.List(absentRes.Dir())
	x.cron()
	if schema.Lineage.Of(absentRes, inRun.Seq, "a").Exists(x.tree) {
		t.Fatal("nothing was compacted")
	}
	return x, old, inRun
}

// TestReturnIntoRun: a member has replayed more than the others knew, and its old tree restores deleted links.
func TestReturnIntoRun(t *testing.T) {
	for name, tt := range map[string]struct{ restoresLinks, wasPromoted bool }{
		"it is behind":                     {},
		"it is behind, with its old links": {restoresLinks: true},
		"it has written":                   {wasPromoted: true},
		"it has written, with old links":   {restoresLinks: true, wasPromoted: true},
	} {
		t.Run(name, func(t *testing.T) {
			x, old, inRun := compactedTree(t)
			for _, e := range old {
				if at := schema.Find(e.Path); tt.restoresLinks && isLinkOfLog(at) && at.Seq <= inRun.Seq {
					x.set(e.Path, e.Value)
				}
			}
			x.moveTo("c", inRun)
			want := history.Behind
			if tt.wasPromoted {
				x.addLog("c", "c")
				want = history.Diverged
			}
			x.giveUp("c")
			common := logfile.Position{Log: logfile.Name{Seq: inRun.Seq, Host: "a"}, Offset: inRun.Pos}
			for _, when := range []string{"at its return", "after cron"} {
				if rel := x.history().Relate("c", "a"); rel.Kind != want || rel.Common != common {
					t.Errorf("%s c relates to a as %+v, want %v at %v", when, rel, want, common)
				}
				x.cron()
			}
			if schema.Lineage.Of(absentRes, inRun.Seq-5, "a").Exists(x.tree) {
				t.Error("a restored link stays")
			}
		})
	}
}

// TestLogsInRun: the logs of a run remain part of the history, and their bytes count.
func TestLogsInRun(t *testing.T) {
	x, _, inRun := compactedTree(t)
	x.set(schema.IsPrimary.Of(absentRes, "a").To(true))
	h, log := x.history(), logfile.Name{Seq: inRun.Seq, Host: "a"}
	newest := h.Newest("a")
	if _, err := h.Since("a", newest.Log, logfile.Position{Log: log}); !errors.Is(err, history.ErrUnknown) {
		t.Errorf("the history since a log of the run: %v", err)
	}
	other := logfile.Name{Seq: log.Seq, Host: "b"}
	if got := h.Discarded([]logfile.Name{log, other}); !slices.Equal(got, []logfile.Name{other}) {
		t.Errorf("discarded: %v, want %v", got, other)
	}
	oldFile := []logfile.Position{{Log: logfile.Name{Seq: 5, Host: "a"}, Offset: logLength}}
	if restored := h.Missing("a", newest.Log, oldFile, 1); len(restored) > 0 {
		t.Errorf("marsd would restore %v", restored)
	}
	for _, m := range []string{"b", "d"} {
		x.set(schema.Replay.Of(absentRes, m).Path, symlinktree.Deleted)
	}
	if lost := LogsOnlyAt(x.tree.Snapshot(), absentRes, "a"); lost.Bytes != 100*logLength {
		t.Errorf("only a has %d bytes, want %d", lost.Bytes, 100*logLength)
	}
}

// TestLinksGoAfterResync: the compacted links are deleted like others once no member needs them.
func TestLinksGoAfterResync(t *testing.T) {
	x, _, _ := compactedTree(t)
	x.moveTo("c", x.ends["a"])
	x.running = append(x.running, "c")
	x.write("a", 5)
	x.cron()
	for at := range schema.Lineage.Row.In(x.tree.List(absentRes.Dir())) {
		if at.Seq < x.ends["a"].Seq-1 {
			t.Errorf("the lineage of %v stays", at.Log())
		}
	}
}

func TestCompactionWaits(t *testing.T) {
	const lagging = 60 // the log of a member that still gets logs
	for name, tt := range map[string]struct {
		prepare func(x *absenceTree, in *CompactInput)
		lastLog int // the newest log whose links may change; 0: none
	}{
		"nothing is in the way": {func(*absenceTree, *CompactInput) {}, 103},
		"logs are kept for all": {func(x *absenceTree, _ *CompactInput) {
			x.set(schema.Overdue.Of(absentRes, "c").Path, symlinktree.Deleted)
		}, 0},
		"a member is joining": {func(x *absenceTree, _ *CompactInput) {
			x.set(schema.Replay.Of(absentRes, "d").Path, symlinktree.Deleted)
		}, 0},
		"the logs exist":                {func(x *absenceTree, in *CompactInput) { in.Logs = x.files }, 0},
		"another node has written them": {func(_ *absenceTree, in *CompactInput) { in.Node = "b" }, 0},
		"the absent member has fetched them": {func(x *absenceTree, _ *CompactInput) {
			x.set(schema.Fetched.Of(absentRes, "c").To(logfile.Position{Log: logfile.Name{Seq: 100, Host: "a"}, Offset: 1}))
		}, 0},
		"a member lags": {func(x *absenceTree, _ *CompactInput) {
			for seq := lagging + 1; seq <= x.ends["a"].Seq; seq++ {
				x.set(schema.Version.Of(absentRes, seq, "d").Path, symlinktree.Deleted)
			}
			x.moveTo("d", schema.Version.Of(absentRes, lagging, "d").Get(x.tree))
		}, lagging - 2},
	} {
		t.Run(name, func(t *testing.T) {
			x := newAbsenceTree(t)
			x.cron()
			x.leave("c")
			x.write("a", 100)
			in := CompactInput{Res: absentRes, Node: "a", Settled: x.now}
			tt.prepare(x, &in)
			batch := PlanCompaction(x.tree.Snapshot(), in)
			lastLog := 0
			for _, op := range batch {
				lastLog = max(lastLog, schema.Find(op.Path).Seq)
			}
			if lastLog != tt.lastLog {
				t.Errorf("the links change up to log %d, want %d", lastLog, tt.lastLog)
			}
			x.apply(batch)
			batch = append(batch, PlanCompaction(x.tree.Snapshot(), in)...)
			if slices.ContainsFunc(batch, func(op change.Op) bool { return op.Kind == change.KindDelete }) {
				t.Error("links are deleted before the one that replaces them has settled")
			}
		})
	}
}
